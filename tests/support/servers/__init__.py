"""Real and misbehaving servers of a test's own."""
