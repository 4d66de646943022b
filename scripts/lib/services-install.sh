#!/usr/bin/env bash
# The programs behind the native services: conda-forge's packages, and Keycloak's distribution with the system's Java. Everything
# is looked for first and fetched only once. Sourced by scripts/services.

# Not `latest`: a start must not depend on what was published this morning.
declare -A CONDA_PACKAGES=([postgres]='postgresql 17' [redis]='redis-server 8.8' [rabbitmq]='rabbitmq-server 4.2.5' [minio]='minio-server 2025.01.20.14.49.07')
KEYCLOAK_VERSION=26.7.3
MAVEN_COPY=org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy

KEYCLOAK=$CACHE/keycloak-$KEYCLOAK_VERSION

# PostgreSQL refuses to run as root, and the user it then runs as may not be let into root's folders.
AS_POSTGRES=(env) POSTGRES_CACHE=$CACHE
if [ "$(id -u)" = 0 ] && [ "$(uname)" = Linux ]; then
  POSTGRES_USER=$(id -u postgres 2> /dev/null || id -u nobody)
  AS_POSTGRES=(setpriv "--reuid=$POSTGRES_USER" "--regid=$(id -g "$POSTGRES_USER")" --clear-groups)
  mkdir -p "$CACHE"
  "${AS_POSTGRES[@]}" test -x "$CACHE" || POSTGRES_CACHE=/var/lib/image-processor
fi
cache_of() { if [ "$1" = postgres ]; then say "$POSTGRES_CACHE"; else say "$CACHE"; fi; }

# conda-forge's programs, else the system's. Debian keeps PostgreSQL's off PATH, and its wrappers for RabbitMQ change to the user
# rabbitmq, who may not read our folders.
PROGRAMS=''
for name in "${!CONDA_PACKAGES[@]}"; do PROGRAMS+=$(cache_of "$name")/conda-forge/${CONDA_PACKAGES[$name]/ /-}/bin:; done
PROGRAMS+=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1):/usr/lib/rabbitmq/bin:$PATH
program() { PATH=$PROGRAMS command -v "$1"; }

# pg_bin [MAJOR]: the folder of PostgreSQL's programs; of that version if Debian's package of it is there
pg_bin() {
  if [ -x "/usr/lib/postgresql/${1:-none}/bin/postgres" ] && [ "postgresql $1" != "${CONDA_PACKAGES[postgres]}" ]; then
    say "/usr/lib/postgresql/$1/bin"
  else
    dirname "$(program postgres)"
  fi
}

from_conda_forge() {   # NAME PROGRAM
  local log=$STATE/$1/install.log
  # shellcheck disable=SC2086 # a name and a version
  IMAGE_PROCESSOR_CACHE=$(cache_of "$1") "$HERE/conda_forge" ${CONDA_PACKAGES[$1]} > "$log" 2>&1 9>&- ||
    program "$2" > /dev/null || die "$1: neither conda-forge nor this machine has $2: see $log"
}
prepare_postgres() { from_conda_forge postgres postgres; }
prepare_redis() { from_conda_forge redis redis-server; }
prepare_rabbitmq() { from_conda_forge rabbitmq rabbitmq-server; }
prepare_minio() { from_conda_forge minio minio; }

java_is_new() {
  local version
  version=$("${JAVA_HOME:+$JAVA_HOME/bin/}java" -version 2>&1 | sed -nE 's/.*version "([0-9]+).*/\1/p;' | head -n 1) || return 1
  [ "${version:-0}" -ge 17 ]
}

# Keycloak and Kafka run on the system's Java, and Maven fetches them.
install_java_for() {   # NAME…
  local name missing=()
  for name in "$@"; do
    case $name in kafka | keycloak) ;; *) continue ;; esac
    java_is_new || missing+=(default-jre-headless)
    [ -d "$([ "$name" = kafka ] && say "$KAFKA" || say "$KEYCLOAK")" ] || command -v mvn > /dev/null || missing+=(maven)
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  mapfile -t missing < <(printf '%s\n' "${missing[@]}" | sort -u)
  if [ "$(id -u)" != 0 ] || ! command -v apt-get > /dev/null; then
    die "missing: ${missing[*]} (Debian's names): install them, and run this again"
  fi
  say "installing ${missing[*]} (apt-get; log in $STATE/apt.log)"
  # scripts/setup takes the same lock.
  apt() { DEBIAN_FRONTEND=noninteractive flock -o /run/lock/image-processor-apt apt-get -o DPkg::Lock::Timeout=300 "$@"; }
  { apt update && apt install -y --no-install-recommends "${missing[@]}"; } > "$STATE/apt.log" 2>&1 < /dev/null 9>&- || {
    log_end "$STATE/apt.log" >&2
    die "apt-get failed: see $STATE/apt.log"
  }
}

fetch_keycloak() {
  local log=$STATE/keycloak/fetch.log zip=keycloak-quarkus-dist-$KEYCLOAK_VERSION.zip new=$CACHE/build/keycloak
  if [ -d "$KEYCLOAK" ]; then return 0; fi
  say "keycloak: fetching $KEYCLOAK_VERSION with Maven, once (log in $log)"
  rm -rf "$new"
  mkdir -p "$new"
  {
    (cd "$new" && mvn -B -ntp "$MAVEN_COPY" "-Dartifact=org.keycloak:keycloak-quarkus-dist:$KEYCLOAK_VERSION:zip" "-DoutputDirectory=$new") &&
      python3 -m zipfile -e "$new/$zip" "$new" &&
      chmod +x "$new/keycloak-$KEYCLOAK_VERSION/bin/"*.sh
  } > "$log" 2>&1 < /dev/null 9>&- || {
    log_end "$log" >&2
    die "keycloak: it could not be fetched: see $log"
  }
  # The programs are renamed into place when they are whole; their data lives with that of the others.
  ln -s ../services/keycloak/data "$new/keycloak-$KEYCLOAK_VERSION/data"
  mv "$new/keycloak-$KEYCLOAK_VERSION" "$KEYCLOAK"
  rm -rf "$new"
}
