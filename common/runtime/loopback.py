"""Services on this machine are reached directly, even if the environment names a proxy."""

# For httpx's `mounts`.
DIRECT = dict.fromkeys(("all://localhost", "all://127.0.0.1", "all://[::1]"))
