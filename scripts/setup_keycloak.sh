#!/usr/bin/env bash
# Makes the realm of keycloak/ImageProcessor-realm.json on a running Keycloak. See --help.
set -euo pipefail

HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=scripts/lib/production-stack.sh
. "$HERE/lib/production-stack.sh"

usage() {
  cat << 'TEXT'
usage: scripts/setup_keycloak.sh [--without-demo-users]

Makes the realm ImageProcessor with its client, roles, scope mappings and demo users on a running Keycloak, from
keycloak/ImageProcessor-realm.json. Run again, it makes what is missing and leaves everything else as it is.

  KEYCLOAK_URL              where Keycloak answers              http://localhost:KEYCLOAK_PORT, or 8080
  KEYCLOAK_ADMIN            an administrator of it              admin
  KEYCLOAK_ADMIN_PASSWORD   their password                      admin
  KEYCLOAK_ADMIN_PASSWORD_FILE   or the file that holds it
  KEYCLOAK_REALM            another name for the realm          ImageProcessor
  TLS_CA_FILE               CAs of its certificate, beside the system's
  GATEWAY_PUBLIC_URL        one more address that browsers see the gateway at, for redirects and CORS

Without KEYCLOAK_URL, it finds the address as the stack does: KEYCLOAK_PORT, KEYCLOAK_BIND, TLS_CERT_FILE and
KEYCLOAK_PUBLIC_URL come from the shell, or from the checkout's .env.

--without-demo-users leaves out user, other and admin-user, whose password is known to everybody. If
GATEWAY_PUBLIC_URL begins with https, it also removes the client's addresses on localhost.
TEXT
}

case ${1:-} in -h | --help)
  usage
  exit 0
  ;;
esac
for argument in "$@"; do
  [ "$argument" = --without-demo-users ] || die "unknown option $argument (see --help)"
done
command -v python3 > /dev/null || die 'needs python3'

if [ -n "${KEYCLOAK_ADMIN_PASSWORD_FILE:-}" ]; then
  [ -r "$KEYCLOAK_ADMIN_PASSWORD_FILE" ] || die "KEYCLOAK_ADMIN_PASSWORD_FILE: cannot read $KEYCLOAK_ADMIN_PASSWORD_FILE"
  KEYCLOAK_ADMIN_PASSWORD=$(cat "$KEYCLOAK_ADMIN_PASSWORD_FILE")
fi

KEYCLOAK_URL=${KEYCLOAK_URL:-$(cd "$HERE/.." && keycloak_address)}
export KEYCLOAK_URL KEYCLOAK_ADMIN=${KEYCLOAK_ADMIN:-admin}
export KEYCLOAK_ADMIN_PASSWORD=${KEYCLOAK_ADMIN_PASSWORD:-admin} KEYCLOAK_REALM=${KEYCLOAK_REALM:-} GATEWAY_PUBLIC_URL=${GATEWAY_PUBLIC_URL:-}
# A proxy can't reach a Keycloak on this machine.
export no_proxy="localhost,127.0.0.1,::1,${no_proxy:-${NO_PROXY:-}}"
exec python3 "$HERE/../keycloak/apply_realm.py" "$@"
