"""The operating system: paths, the volume, files, locks, signals and processes."""
