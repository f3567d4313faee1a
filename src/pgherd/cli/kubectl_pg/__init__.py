"""``kubectl pg``: the verbs and flags of the Zalando operator's kubectl plugin."""
