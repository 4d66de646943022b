"""Events, and the webhooks that receive them."""
