"""The judge of each way that data travels: one of everything arrives unchanged, or the command said so first.

| Module | Content |
|---|---|
| ``parts`` | the SQL of the fixture, in parts, and the changes that are made while a way runs |
| ``fixture`` | installs and changes the parts, feeds the subscription and consumes the slots |
| ``inventory`` | reads a server with ``pg_dumpall`` and plain queries, and compares two inventories |
| ``expectations`` | the format of a way's expectations, and the verdict |
| ``ways`` | the expectations, from which ``docs/reference/carried.md`` is generated |
| ``servers`` | connects the judge to the tests' servers and clusters; the modules above import nothing of pgherd |

To add a way:

1. Write a module in ``ways`` with a tuple ``WAYS`` of :class:`~tests.system.inventory.expectations.Way`. Add the module
   to no list, and run ``hack/generators/reference_docs.py``.
2. Write ``test_WAY.py`` here::

       with using_extended(18), publisher() as feed:        # the parts PRELOADED need the first
           fixture = Fixture(CLONE.parts(major=18), feed)   # or parts.select("tables", "policies")
           # Start the server with fixture.parameters. A manifest also needs fixture.declared_slots("shop").
           fixture.install(of_cluster(source))              # or of_server(server), or Server(conninfo, ...)
           said = ...                                       # the command's output before it began, or before it asked
           fixture.change(of_cluster(source))               # while the way runs; returns the refused changes
           before = take(of_cluster(source))                # after the last change
           ...                                              # let the way end
           CLONE.judge(before, take(of_cluster(copy)), said)

3. If the way keeps subscriptions or slots, use them afterwards: ``fixture.feed`` and ``fixture.consume``.
4. For each part that the way refuses, install it too, and pass the refusal to ``judge_refusal``.

A failure lists each difference with its part and its key. Carry the thing, or let the command name it first and add a
:class:`~tests.system.inventory.expectations.Differs`.
"""
