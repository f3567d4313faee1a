"""The web console. Each page has a view model, a template and a test.

* ``application``: the routes
* ``pages``: the page handlers
* ``zalando_api``: the endpoints of the Zalando operator's web UI
* ``page_request``: a handler's input and output
* ``submissions``: a repeated form has no second effect
* ``access``, ``sign_in``: request checks and authentication
* ``changes``, ``streams``: live updates of open pages
* ``fleet``: the health of all clusters (pure)
* ``transfer_view``, ``transfer_runs``: the state of an import or export (pure), and its switch in the background
* ``topology``, ``forecast_view``, ``timeline``: diagram layouts (pure)
* ``change_preview``, ``merge``: validation and merging of an edited manifest (pure)
"""
