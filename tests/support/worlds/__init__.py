"""Use cases on fakes, and ways to watch and disturb them."""
