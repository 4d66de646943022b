#!/usr/bin/env bash
# How a script reaches the running full stack's Keycloak. Needs production-stack.sh and rotation.sh, and runs in the checkout's folder.
KEYCLOAK_START_SECONDS=600

# Prints Keycloak's container, or nothing if the full stack doesn't run. The development stack has no service `secrets`.
running_keycloak() {
    compose config --services 2> /dev/null | grep -x secrets > /dev/null || return 0
    # While nginx runs, it responds for a stopped Keycloak as for one that is starting.
    compose ps -q keycloak 2> /dev/null | grep . ||
        { compose ps -q nginx 2> /dev/null | grep -q . && compose ps -a -q keycloak 2> /dev/null; } || true
}

# keycloak_state CONTAINER: prints its health while it runs, and else its status, such as `exited`
keycloak_state() {
    docker inspect -f '{{if and .State.Running .State.Health}}{{.State.Health.Status}}{{else}}{{.State.Status}}{{end}}' "$1"
}

# wait_for_keycloak CONTAINER
wait_for_keycloak() {
    local deadline=$((SECONDS + KEYCLOAK_START_SECONDS)) announced=""
    while true; do
        case $(keycloak_state "$1") in
            healthy | running) return ;;
            starting | unhealthy | restarting) ;;
            *) die "Keycloak has stopped; see: docker compose logs keycloak" ;;
        esac
        [ $SECONDS -lt $deadline ] || die "Keycloak hasn't started in ten minutes; see: docker compose logs keycloak"
        [ -n "$announced" ] || echo "Waiting up to ten minutes for Keycloak to start." >&2
        announced=yes
        sleep 1
    done
}

# apply_stack_realm CONTAINER [ARGUMENT…]: runs keycloak/apply_stack_realm.py in Keycloak's network.
# The password travels only through pipes. Docker logs what `run` prints, but not what `exec` prints.
apply_stack_realm() {
    local project python_image stack_containers
    project=$(docker inspect -f '{{index .Config.Labels "com.docker.compose.project"}}' "$1")
    find_python_image
    # Also the stopped ones, which publish their ports again when they start.
    stack_containers=$(docker ps -aq -f "label=com.docker.compose.project=$project" -f label=com.docker.compose.oneoff=False)
    # shellcheck disable=SC2016,SC2086 # the container's shell expands them; a word for each container
    {
        docker exec "$1" cat /run/secrets/keycloak.conf | awk 'sub(/^bootstrap-admin-password=/, "")' &&
            docker inspect $stack_containers | tr -d '\n' && echo &&
            tar -C keycloak -cf - apply_stack_realm.py apply_realm.py ImageProcessor-realm.json
    } | docker run --rm -i --network "container:$1" --read-only --tmpfs /tmp:mode=1777 --cap-drop ALL --no-healthcheck \
        -e 'no_proxy=*' -e KEYCLOAK_ADMIN -e KEYCLOAK_REALM -e GATEWAY_PUBLIC_URL --entrypoint sh "$python_image" \
        -ec 'read -r password; read -r containers; tar -C /tmp -xf -; cat > /dev/null
            printf "%s\n" "$password" "$containers" | python /tmp/apply_stack_realm.py "$@"' - "${@:2}"
}
