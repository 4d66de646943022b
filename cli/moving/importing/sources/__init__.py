"""Where an import's files come from: a folder, a bucket or the web."""
