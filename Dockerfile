# The image of servers and nodes alike: the program, nft for Services, and busybox for the shell that pods expect. `docker compose up` builds it.
# On a machine with Rust, packaging/image makes the same image without a registry.

# Debian with Rust and a C compiler.
ARG BUILDER=rust:1.95-bookworm

FROM $BUILDER AS tools
RUN apt-get update -q && apt-get install -q -y --no-install-recommends busybox-static nftables ca-certificates
WORKDIR /source

# The workspace with empty crates. It stays the same when code changes, so Docker keeps the layer with the compiled dependencies.
FROM tools AS skeleton
COPY . .
# The crate that replaces a dependency of openraft keeps its code.
RUN find . ! -type d ! -path '*/raft-*' ! -name 'Cargo.*' ! -path './.cargo/*' ! -name lib.rs ! -name main.rs ! -name system.rs ! -name build.rs -delete \
    && find . -type d -empty -delete \
    && find . -name '*.rs' ! -path '*/raft-*' -exec sh -c 'for file; do echo "#![allow(warnings)] fn main() { }" >"$file"; done' - {} +

FROM tools AS build
# With release, the program is faster, and the build takes much longer.
ARG PROFILE=compose
ENV CARGO_INCREMENTAL=0
COPY --from=skeleton /source .
RUN cargo build --locked --profile "$PROFILE" -p bosun-cli --bin bosun
COPY . .
# Cargo takes files that are older than the build of the empty crates for unchanged.
RUN find . -path ./target -prune -o -name '*.rs' ! -path '*/raft-*' -exec touch {} + \
    && cargo build --locked --profile "$PROFILE" -p bosun-cli --bin bosun \
    && BOSUN=$(ls target/*/bosun) packaging/image --no-docker

FROM scratch
COPY --from=build /source/target/image/ /
ENV PATH=/bin
ENTRYPOINT ["/bin/bosun"]
CMD ["--help"]
