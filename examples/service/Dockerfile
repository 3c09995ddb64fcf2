# Builds the image for kubernetes.yaml. Run this in the top folder of the
# repository:
#
#   docker build -f examples/service/Dockerfile -t registry.example.com/cache:1 .
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# Without cgo, the programs need no other files.
RUN CGO_ENABLED=0 go build -trimpath -o /out/ ./examples/service ./cmd/memberlist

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
