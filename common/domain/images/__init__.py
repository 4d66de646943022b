"""Images with their renditions and labels, and every change of them."""
