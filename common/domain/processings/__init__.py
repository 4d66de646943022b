"""What is made of a picture, what that costs, and which limits it must keep. The steps are in ../steps/."""
