"""Views of Kubernetes objects, and how two versions of one are compared."""
