# Builds the image for compose.yaml and kubernetes.yaml. For Kubernetes, run this
# in the top folder of the repository:
#
#   docker build -f examples/service/Dockerfile -t registry.example.com/cache:1 .
#
# For a copy of this folder in a module of its own, which must not replace the
# library with a local directory, run this there:
#
#   go mod edit -tool github.com/memberlist/memberlist/cmd/memberlist
#   go mod tidy
#   docker build --build-arg PACKAGE=. -t registry.example.com/cache:1 .
FROM golang:1.27 AS build
ARG PACKAGE=./examples/service
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# Without cgo, the programs need no other files.
ENV CGO_ENABLED=0
RUN go build -trimpath -o /out/service $PACKAGE
RUN go build -trimpath -o /out/ github.com/memberlist/memberlist/cmd/memberlist

FROM scratch
# For a database with HTTPS.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# The command is for operators:
#   kubectl exec cache-0 -- /memberlist members 127.0.0.1:8081/
COPY --from=build /out/service /out/memberlist /
# A number, because Kubernetes cannot verify that a name is not root.
USER 65532:65532
EXPOSE 8080 8081 7946/tcp 7946/udp
ENTRYPOINT ["/service"]
