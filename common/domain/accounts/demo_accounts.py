"""The standalone mode's demo accounts. Its issuer makes their tokens, and a source may name one as its owner."""

from uuid import UUID, uuid5

# The roles of each demo user.
ROLES = {"user": ["user"], "other": ["user"], "admin-user": ["user", "admin"]}
# The client id of the demo backend.
BACKEND = "my-backend"
# The namespace of the demo accounts' UUIDs. It is fixed, so that images keep their owners when the port changes.
SUBJECTS = UUID("c9f1b8a8-4e0b-5d55-9d6e-6b1f0d1c7a10")


def subject_of(name: str) -> str | None:
    """Returns the subject of a demo user or of the demo backend, or None if there is none of this name."""
    backend_user = f"service-account-{BACKEND}"
    aliases = {"admin": "admin-user", BACKEND: backend_user}
    user = aliases.get(name.lower(), name.lower())
    if user not in ROLES and user != backend_user:
        return None
    return str(uuid5(SUBJECTS, user))
