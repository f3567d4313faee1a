"""Page handlers. Each builds the view model for a template."""
