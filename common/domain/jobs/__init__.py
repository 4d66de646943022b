"""Jobs, their messages, and the workers that do them."""
