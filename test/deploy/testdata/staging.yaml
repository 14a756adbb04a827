# The values of agntcy/slim-staging, applications/slim-control-plane/dev.
spire: {enabled: true, className: slim-spire}
