"""API keys in memory."""

from dataclasses import replace
from datetime import date


class FakeApiKeyStore:
    """`error` is raised by reads and by notes of use.

    `reads` and `writes` count them.
    """

    def __init__(self):
        self.keys = {}
        self.error = None
        self.reads = 0
        self.writes = 0

    async def add_api_key(self, key):
        return self.keys.setdefault(key.name, key) is key

    async def all_api_keys(self):
        self.reads += 1
        if self.error:
            raise self.error
        return [self.keys[name] for name in sorted(self.keys)]

    async def remove_api_key(self, name):
        return self.keys.pop(name, None) is not None

    async def note_api_key_use(self, secret_hash, day):
        self.writes += 1
        if self.error:
            raise self.error
        for name, key in self.keys.items():
            if key.secret_hash == secret_hash:
                self.keys[name] = replace(key, last_used_on=max(day, key.last_used_on or date.min))
