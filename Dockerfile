# docker build --tag registry.example.com/serin:0.8.0 .
# The base images have full names, because buildah has no default registry.
FROM docker.io/library/rust:1.100-trixie AS build
WORKDIR /src
COPY . .
RUN cargo build --profile dist --locked --package serin

# The latest releases. Debian has no Helm, and its kustomize fails on some overlays.
FROM docker.io/library/golang:1.27-trixie AS tools
RUN CGO_ENABLED=0 go install sigs.k8s.io/kustomize/kustomize/v5@v5.8.3
# Without -X, Helm reports no patch version, and charts can read that version.
RUN CGO_ENABLED=0 go install -ldflags='-s -w -X helm.sh/helm/v4/internal/version.version=v4.3.3' helm.sh/helm/v4/cmd/helm@v4.3.3

FROM docker.io/library/debian:trixie-slim
# ssh does not start for a user without a name. libnss-unknown gives every user id one, because OpenShift chooses the id.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends ca-certificates git libnss-unknown openssh-client tini \
    && rm -rf /var/lib/apt/lists/* \
    && install --directory --mode=1777 /var/cache/serin
COPY --from=build /src/target/dist/serin /usr/bin/
COPY --from=tools /go/bin/kustomize /go/bin/helm /usr/bin/
# These programs run in a temporary directory, and the root is read-only.
ENV TMPDIR=/var/cache/serin
# A number, because Kubernetes cannot check `runAsNonRoot` with a name.
USER 65532:65532
# tini removes the processes that git leaves behind.
ENTRYPOINT ["tini", "--", "serin"]
CMD ["run"]
