"""Extensions that come in images of their own (``spec.extensions``)."""
