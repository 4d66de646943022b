"""What the steps of a processing do to pixels."""
