// Says so if a script of the page fails to load.
