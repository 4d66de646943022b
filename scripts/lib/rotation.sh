#!/usr/bin/env bash
# How each service of the production stack takes a new secret. Every step can be repeated, and none needs the old password.
# shellcheck disable=SC2154 # the caller sets `project`, and `names` to the secrets that change
KEYCLOAK_USERS='keycloak_admin_password|administrator_password'

# chosen PATTERN: prints the matching secrets among those that change
chosen() { xargs -n 1 <<< "$names" | grep -xE "$1"; }
changes() { chosen "$1" > /dev/null; }

# Prints the containers of these services, also the stopped ones.
containers() {
    local service label=label=com.docker.compose
    for service in "$@"; do docker ps -aq -f "$label.project=$project" -f "$label.service=$service" -f "$label.oneoff=False"; done
}

has() { [ -n "$(containers "$1")" ]; }

present() {
    local service
    for service in "$@"; do if has "$service"; then echo "$service"; fi; done
}

# on_containers COMMAND SERVICE…: runs a Docker command on all their containers at once
on_containers() {
    local found
    found=$(containers "${@:2}")
    [ -z "$found" ] || xargs -n 1 -P 16 docker "$1" <<< "$found" > /dev/null
}

is_healthy() {
    local health='{{with .State.Health}}{{.Status}}{{else}}healthy{{end}}'
    [ "$(docker inspect -f "{{.State.Status}} $health" "$1")" = "running healthy" ]
}

# Prints the services that have a container which isn't healthy. Those that Compose's files no longer have don't count.
unhealthy_services() {
    local service container found
    for service in $(compose config --services | grep -xE 'postgres|redis|rabbitmq|kafka|minio|keycloak|gateway|worker|nginx' | sort); do
        case $service in
            # A stopped one beside the others is a leftover, which no request reaches.
            gateway | worker) found=$(compose ps -q "$service") ;;
            *) found=$(containers "$service") ;;
        esac
        for container in $found; do is_healthy "$container" || echo "$service"; done
    done | uniq | xargs
}

# Waits a minute at most, and sets `unhealthy` to the services that still aren't healthy.
wait_for_services() {
    local deadline=$((SECONDS + 60))
    unhealthy=$(unhealthy_services)
    [ -z "$unhealthy" ] || echo "Waiting up to a minute for: $unhealthy."
    while [ -n "$unhealthy" ] && [ $SECONDS -lt $deadline ]; do
        sleep 2
        unhealthy=$(unhealthy_services)
    done
}

start() {
    local service container deadline=$((SECONDS + 600))
    on_containers start "$@"
    for service in "$@"; do
        for container in $(containers "$service"); do
            until is_healthy "$container"; do
                [ $SECONDS -lt $deadline ] || die "$service doesn't get healthy; see: docker compose logs $service"
                sleep 1
            done
        done
    done
}

# Keeps the containers, so that no other change of .env or of the checkout takes effect.
restart() {
    [ $# != 0 ] || return 0
    echo "Restarting: $*."
    on_containers restart "$@"
    start "$@"
}

# Prints why the service's containers can't be replaced side by side, or nothing if they can.
obstacle_to_replacing() {
    local container
    container=$(compose ps -q "$1" | sed -n 1p)
    # After a service's restart, the programs take some seconds to connect again.
    if [ -z "$container" ] || ! wait_until_ready "$container" "$1" 30 2> /dev/null; then
        echo "they aren't ready"
    elif ! is_unchanged "$1"; then
        echo "new ones would have another image or other settings. To avoid the restart, run scripts/upgrade first"
    fi
}

# Decides how the programs take their new secrets: sets `in_place` and `side_by_side` to their services.
plan_programs() {
    local service obstacle
    in_place="" side_by_side=""
    changes 'app_.*|link_keys' || return 0
    for service in $(present worker gateway); do
        # Workers are stopped while their passwords change.
        if [ "$service" = worker ] && changes 'app_.*'; then in_place+=" worker" && continue; fi
        obstacle=$(obstacle_to_replacing "$service")
        if [ -z "$obstacle" ]; then side_by_side+=" $service" && continue; fi
        echo "The ${service}s restart in place, because $obstacle."
        in_place+=" $service"
    done
}

renew_programs() {
    local service
    # shellcheck disable=SC2086 # a word for each service
    restart $in_place
    for service in $side_by_side; do replace "$service"; done
}

# image_of SERVICE FIELD: prints the id of the image that its container has in this field. Fails if the engine lacks it.
image_of() { docker image inspect -f '{{.Id}}' "$(docker inspect -f "{{$2}}" "$(containers "$1" | sed -n 1p)")" 2> /dev/null; }

# Sets `python_image` for run_beside. After a rebuild, containerd's store has only the new image of that name.
find_python_image() {
    python_image=$(image_of gateway .Image) || python_image=$(image_of gateway .Config.Image) ||
        die "the gateway's image is gone, so nothing was changed. Build it with: docker compose build gateway"
}

# pin_image SERVICE VARIABLE: has `run` use the container's own image, because a newer one would migrate the service's data
pin_image() {
    local image
    has "$1" || return 0
    image=$(image_of "$1" .Image) ||
        die "the image of $1 has been replaced, so nothing was changed. First run: docker compose up -d --no-deps --wait $1"
    export "$2=$image"
}

# Docker logs what `run` prints, but not what `exec` prints. Removing an earlier run's container also ends that run.
open_secrets() {
    docker rm -f "$project-rotate" > /dev/null 2>&1 || true
    run_once -d --name "$project-rotate" --entrypoint sleep secrets 3600 > /dev/null
    secrets_container=$(docker inspect -f '{{.Id}}' "$project-rotate")
}
close_secrets() { docker rm -f "$secrets_container" > /dev/null 2>&1 || true; }
secrets() { docker exec "$secrets_container" sh /secrets.sh "$@"; }

# run_beside CONTAINER PROGRAM NAME…: runs a Python file in the container's network, with the secrets as JSON on its input
run_beside() {
    # shellcheck disable=SC2016 # the container's shell expands them
    { secrets json && tar -cf - keycloak/*.py compose/check_secrets.py; } |
        docker run --rm -i --network "container:$1" --read-only --tmpfs /tmp:mode=1777 --cap-drop ALL --no-healthcheck \
            -e 'no_proxy=*' -e RECOVERY_USER -e RECOVERY_PASSWORD --entrypoint sh "$python_image" \
            -ec 'read -r json; tar -C /tmp -xf -; cat > /dev/null; echo "$json" | python "/tmp/$0" "$@"' "${@:2}"
}

not_checked() { chosen "$1" | sed "s/\$/: changed, but not checked, because $2./"; }

as_superuser() { docker exec -i "$(containers postgres)" psql -U postgres -qAt -v ON_ERROR_STOP=1 -v VERBOSITY=terse "$@"; }

# change_role NAME ROLE
change_role() {
    local password
    changes "$1" && has postgres || return 0
    password=$(secrets show "$1")
    printf '%s\n' "SET log_statement = none; SET log_min_error_statement = panic; SET log_min_duration_statement = -1;
        ALTER ROLE $2 PASSWORD '$password';
        SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '$2' AND client_addr IS NOT NULL;" |
        as_superuser > /dev/null
}

keycloak_has_users() { has postgres && start postgres && [ "$(as_superuser -d keycloak -c "SELECT to_regclass('user_entity') IS NULL")" != t ]; }

# shellcheck disable=SC2046 # a word for each name
set_keycloak_passwords() { run_beside "$(containers keycloak)" keycloak/change_passwords.py $(chosen "$KEYCLOAK_USERS"); }

# Adds a temporary admin with Keycloak's own command for a lost password. change_passwords.py removes it.
add_recovery_user() {
    echo "Keycloak refuses the stack's password for admin. Restarting it with a temporary admin."
    RECOVERY_USER=rotate-recovery-$(date +%s) RECOVERY_PASSWORD=$(od -An -N24 -v -tx1 /dev/urandom | tr -d ' \n')
    export RECOVERY_USER RECOVERY_PASSWORD
    on_containers stop keycloak
    local output
    output=$(run_once -e RECOVERY_PASSWORD keycloak --config-file=/run/secrets/keycloak.conf bootstrap-admin user \
        --username "$RECOVERY_USER" --password:env RECOVERY_PASSWORD --no-prompt 2>&1) || echo "$output" >&2
    start keycloak
}

# Asking for its readiness makes a gateway fetch the keys for tokens, so it can check them while Keycloak restarts.
fetch_token_keys() {
    local gateway
    for gateway in $(containers gateway); do
        docker exec -e 'no_proxy=*' "$gateway" python -c \
            'from urllib.request import urlopen; urlopen("http://127.0.0.1:3000/health/ready", timeout=10)' 2> /dev/null || true
    done
}

change_keycloak() {
    local status=0
    if changes "keycloak_database_password|$KEYCLOAK_USERS"; then fetch_token_keys; fi
    change_role keycloak_database_password keycloak
    if changes keycloak_database_password && has keycloak; then restart keycloak; fi
    changes "$KEYCLOAK_USERS" || return 0
    has keycloak || { not_checked "$KEYCLOAK_USERS" "Keycloak is turned off" && return; }
    start keycloak
    set_keycloak_passwords || status=$?
    [ $status = 4 ] || return $status
    add_recovery_user
    set_keycloak_passwords
}

# Grafana reads its password's file only at its first start.
set_grafana_password() {
    local output label=label=com.docker.compose
    [ -n "$(docker volume ls -q -f "$label.project=$project" -f "$label.volume=grafana")" ] || return 0
    output=$(run_once --entrypoint sh grafana -c '[ ! -e /var/lib/grafana/grafana.db ] ||
        grafana cli admin reset-admin-password --password-from-stdin < /run/secrets/password' < /dev/null 2>&1) ||
        { echo "$output" >&2 && return 1; }
}

change_grafana() {
    local running
    changes grafana_password || return 0
    set_grafana_password
    running=$(compose --profile observability ps -q grafana)
    [ -n "$running" ] || { not_checked grafana_password "Grafana isn't running. Any sessions in it stay" && return; }
    run_beside "$running" compose/check_secrets.py grafana_password
}

# These read their passwords at their start, which also ends their sessions.
services_to_restart() {
    if changes '(app_)?redis_password'; then present redis; fi
    if changes '(app_)?rabbitmq_password'; then present rabbitmq; fi
    if changes minio_password; then present minio; fi
}

change_services() {
    # Workers finish their jobs while the old passwords still work.
    if changes 'app_.*'; then on_containers stop worker; fi
    # shellcheck disable=SC2046 # a word for each service
    restart $(services_to_restart)
    start redis rabbitmq minio
    if changes '(app_)?minio_password' && has minio; then run_once minio-setup > /dev/null; fi
    change_role app_database_password image_processor_app
    renew_programs
    on_containers start keycloak gateway worker nginx
}

check_services() {
    local service pattern checked=""
    for service in postgres redis rabbitmq minio; do
        pattern="(app_)?${service}_password"
        [ $service != postgres ] || pattern+='|.*_database_password'
        changes "$pattern" || continue
        if has $service; then checked+=" $(chosen "$pattern")"; else not_checked "$pattern" "$service is turned off"; fi
    done
    # shellcheck disable=SC2086 # a word for each name
    [ -z "$checked" ] || run_beside "$(containers gateway | sed -n 1p)" compose/check_secrets.py $checked
}

check_link_keys() {
    local gateway
    for gateway in $(containers gateway); do run_beside "$gateway" compose/check_secrets.py link_keys; done | uniq
}
