# Tidegate in an image of its own: one static binary for every role, CA certificates, no shell.
#
#   docker build --build-arg COMMIT="$(git describe --always --dirty --abbrev=12)" --tag tidegate .
#   docker run --rm --publish 8080:8080 tidegate dev --http 0.0.0.0:8080
#
# For high traffic, add `--build-arg PROFILE=pgo`. That compiles Tidegate twice, and gives the profile-guided binary of a release, which needs
# less CPU per request. docs/internals/performance.md compares the builds.
#
# `bash .ci/image` makes the last stage from a binary that exists, and proves that it runs.

FROM docker.io/library/rust:1.100-bookworm AS build
ARG PROFILE=dist
# llvm-profdata, which merges the profile, must match the compiler.
RUN if [ "$PROFILE" = pgo ]; then rustup component add llvm-tools; fi
ARG COMMIT
WORKDIR /tidegate
COPY . .
RUN TIDEGATE_COMMIT=$COMMIT bash .ci/image build "$PROFILE" && bash .ci/image context "target/$PROFILE/tidegate" /image

FROM scratch
COPY --from=build /image/root /
COPY --from=build --chown=65532:65532 /image/home /home
USER 65532:65532
ENV HOME=/home/tidegate
ENTRYPOINT ["/tidegate"]
