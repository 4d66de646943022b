#!/usr/bin/env bash
# Builds the previous release's programs for `scripts/upgrade --back`. Needs production-stack.sh.

# That release's `migrate` would fail on the newer database, and with it every `docker compose up`.
# The exception is part of the image, so the next build from a checkout ends it, and no later migration is skipped.
WITHOUT_MIGRATE=$(
    cat << 'DOCKERFILE'

ENTRYPOINT ["bash", "-c", "if [ \"$1\" = migrate ]; then echo 'Not migrating, because this image is from scripts/upgrade --back.'; else exec image-processor \"$@\"; fi", "image-processor"]
CMD ["gateway"]
DOCKERFILE
)

# Reads a pyproject.toml, and prints its version without the patch number.
minor_version() { sed -n 's/^version = "\([0-9]*\.[0-9]*\)\..*/\1/p'; }

# check_way_back COMMIT: ends the script unless that commit's programs can run on this version's database
check_way_back() {
    local current previous wanted
    current=$(minor_version < pyproject.toml)
    previous=${current%.*}.$((${current#*.} - 1))
    wanted=$(git show --end-of-options "$1:pyproject.toml" | minor_version) ||
        die "Git doesn't find $1 in this checkout. Name the commit that ran before the upgrade"
    [ "$wanted" = "$previous" ] || [ "$wanted" = "$current" ] ||
        die "$1 is version $wanted, which can't run on the database of $current. Only a backup takes you back that far"
}

# build_commit COMMIT: builds the stack's images from that commit. It is a subshell, so that the caller keeps its own trap.
build_commit() (
    BUILD_CONTEXT=$(mktemp -d)
    export BUILD_CONTEXT
    trap 'rm -rf "$BUILD_CONTEXT"' EXIT
    umask 022
    # With a checkout's usual modes, the earlier build's layers are used again.
    git -c tar.umask=022 archive --end-of-options "$1" | tar -x -C "$BUILD_CONTEXT"
    echo "$WITHOUT_MIGRATE" >> "$BUILD_CONTEXT/Dockerfile.api"
    # The plain images come first, because those with a plugin are built on them.
    COMPOSE_FILE=docker-compose.prod.yml compose build gateway worker
    compose build gateway worker
)
