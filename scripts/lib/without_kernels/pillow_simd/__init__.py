"""Hides pillow-simd's kernels from every Python that has the folder `without_kernels` on its PYTHONPATH."""
