# Build this with "make image", which prepares the context.
FROM scratch

# Static binaries, public authorities (for OIDC issuers), and /tmp.
COPY root/ /
# An empty /var/lib/slim-cp: a new volume takes its owner and mode.
COPY --chown=65532:65532 state/ /var/lib/

ARG VERSION
LABEL org.opencontainers.image.title="slim-cp" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.source="https://github.com/slim-cp/slim-cp" \
      org.opencontainers.image.licenses="Apache-2.0"

# A number, so that Kubernetes can check runAsNonRoot.
USER 65532:65532
ENV PATH=/usr/local/bin
EXPOSE 50051 50052 50053 50054
ENTRYPOINT ["slim-cp"]
CMD ["serve"]
