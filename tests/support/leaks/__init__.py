"""A search for leaks: an owner does random things, and a stranger looks for what the owner has hidden.

- pictures.py has photos with a marker, and steps that hide it or don't.
- operations.py has what the owner does through the API, imports.py the commands that move files, and withdrawals.py
  the operations that end a picture's time in public. To add an operation, write a function with `@operation`.
- ways_out.py has the URLs that the stranger tries. To add a way out, write a function with `@way_out`.
- The first judge is a model of the rules. model.py says where the marker may show, publicity.py which images are
  public, and closed_files.py which files a path remembers.
- The second judge, witness.py, knows no rules. It remembers what the stranger has seen.
- plots.py has the kinds of seeds, scene.py is what all parts share during one seed, and search.py runs a seed.
- service.py has the service that is searched.
"""
