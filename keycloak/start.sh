#!/usr/bin/env bash
# Runs Keycloak's kc.sh in the production stack, on a build that earlier containers have left in a volume.
# An image of our own could hold the build, but `up` wouldn't renew that for another KEYCLOAK_IMAGE or an operator's options.
set -euo pipefail
home=/opt/keycloak builds=/var/tmp/keycloak-builds
# A container's first process ignores the signals that it doesn't handle.
trap 'exit 143' TERM INT

# Prints what a build depends on. Keycloak's libraries have their versions in their names.
inputs() {
    ls -nLR --time-style=+%s "$home"/lib/{app,lib}/* "$home"/providers/* 2> /dev/null || true
    cat "$home"/conf/*.{conf,properties} 2> /dev/null || true
    for name in "${!KC_@}" "${!QUARKUS_@}"; do [ "$name" = KC_HOSTNAME ] || echo "$name=${!name}"; done
}

# The folder gets its name last, so a build that was cut short is never used.
save() {
    rm -rf "$builds" && mkdir "$builds" && cp -R "$home/lib/quarkus" "$builds/new" &&
        sync "$builds"/new/* && mv "$builds/new" "$build"
}

fingerprint=$(inputs | sha256sum)
build=$builds/${fingerprint%% *}
if [ ! -w "$home/lib/quarkus" ]; then
    echo "Using the image's own build, because it is read-only."
elif [ -d "$build" ]; then
    cp -Rf "$build/." "$home/lib/quarkus"
else
    "$home/bin/kc.sh" --config-file=/run/secrets/keycloak.conf build &
    wait $!
    save || echo "The build wasn't saved, so the next container builds again." >&2
fi
exec "$home/bin/kc.sh" "$@"
