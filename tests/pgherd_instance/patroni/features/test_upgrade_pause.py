"""The published write pause follows the number of relations and the pod's speed."""

from pgherd_instance.patroni.features.upgrade_pause import TAG, Estimate
from pgherd_instance.postgres import upgrade_cost
from pgherd_instance.system.volume import VolumeLayout


def test_the_tag_appears_for_a_long_pause_and_ignores_small_changes(tmp_path):
    layout, estimate = VolumeLayout(tmp_path / "data"), Estimate()
    (database := layout.data / "base/5").mkdir(parents=True)

    def published(relations):
        for number in range(relations):
            (database / str(number)).touch()
            (database / f"{number}_fsm").touch()
        estimate.count(layout)
        return estimate.tags(None)[TAG]

    assert published(300) == 0
    upgrade_cost.record_initdb(layout, 20 * upgrade_cost.INITDB)
    slow = published(300)
    assert slow > 15
    assert published(310) == slow
    assert published(3000) > 1.2 * slow
    assert upgrade_cost.Counts.of(layout.data).relations == (3000,)
