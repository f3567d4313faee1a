"""The process, its memory, files and network. Nothing here knows an archive."""
