module github.com/memberlist/memberlist/internal/test/repocheck

go 1.25.0
