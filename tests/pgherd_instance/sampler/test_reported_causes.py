"""Causes from public reports, which were planted without knowledge of the rules, are named and fixed."""

from __future__ import annotations

import pytest

from pgdiagnosis.causes import Kind
from tests.pgherd_instance.sampler import reported_plants as first
from tests.pgherd_instance.sampler import second_plants as second
from tests.pgherd_instance.sampler.drills import assert_named_and_fixed, learn_the_usual, spread
from tests.pgherd_instance.sampler.shops import running_shop

pytestmark = pytest.mark.long
ANSWERS = {
    first.migration_behind_report: (Kind.QUEUED_DDL, "migrate"),
    first.queue_behind_old_snapshot: (Kind.OLD_SNAPSHOT, "analyst"),
    first.statistics_miss_new_batch: (Kind.STALE_STATISTICS, ""),
    first.cascade_without_index: (Kind.MISSING_INDEX, "visit_id"),
    first.numeric_parameter: (Kind.UNUSABLE_INDEX, "orders_pkey"),
    first.leaked_advisory_lock: (Kind.ADVISORY_LOCK, "registry"),
    first.hot_counter_row: (Kind.LOCK_CONTENTION, "same rows"),
    first.partitions_not_pruned: (Kind.LARGE_SCAN, "partitions"),
    first.invalid_replacement_index: (Kind.DROPPED_INDEX, "customer_id"),
    first.case_insensitive_login: (Kind.MISSING_INDEX, "upper(email)"),
    first.deep_offset: (Kind.LARGE_SCAN, "OFFSET"),
    first.gin_pending_list: (Kind.VACUUM_BEHIND, "pending list"),
    first.limit_walks_primary_key: (Kind.LARGE_SCAN, "walks the index ledger_pkey"),
    first.not_in_outgrows_memory: (Kind.LARGE_SCAN, "again for each row"),
    first.cycle_in_tree: (Kind.LARGE_SCAN, "recursive"),
    second.abandoned_schema_change: (Kind.IDLE_TRANSACTION, "psql"),
    second.backfill_in_one_transaction: (Kind.LONG_TRANSACTION, "migrate"),
    second.blocking_view_refresh: (Kind.LOCK_CONTENTION, "transactions of sync"),
    second.upserts_in_random_order: (Kind.LOCK_CONTENTION, "deadlock"),
    second.parent_row_locked: (Kind.LOCK_CONTENTION, "transactions of settlement"),
    second.substring_search: (Kind.MISSING_INDEX, "name and email"),
    second.generic_plan_for_rare_value: (Kind.CHANGED_PLAN, "generic plan"),
    second.wide_range_sorts_on_disk: (Kind.TEMPORARY_FILES, "work_mem"),
    second.queue_backlog: (Kind.MISSING_INDEX, "priority"),
    second.policy_checks_each_row: (Kind.SLOW_FUNCTION, "may_read"),
    second.trigger_updates_all_rows: (Kind.SLOW_FUNCTION, "count_comment"),
    second.cache_lost: (Kind.LARGE_SCAN, "far more often"),
    second.eager_joins_multiply_rows: (Kind.MORE_ROWS, "very many rows"),
    second.large_documents: (Kind.LARGE_VALUES, "workflows"),
    second.small_table_left_bloated: (Kind.VACUUM_BEHIND, "banners"),
}


@pytest.mark.parametrize("plant", spread(ANSWERS), ids=lambda plant: plant.__name__)
def test_a_reported_cause_is_named_first_and_ends_with_its_fix(plant):
    with running_shop(max_locks_per_transaction="256") as shop:
        shop.sql(*first.SCHEMA)
        steps = plant(shop)
        next(steps)
        first.serve(shop, "storefront", first.STOREFRONT, 5, 50)
        learn_the_usual(shop)
        next(steps, None)
        assert_named_and_fixed(shop, plant.__name__, *ANSWERS[plant])
