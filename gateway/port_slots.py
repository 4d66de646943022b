"""Says which limit's slot each method of the stores and of the blob store takes, and in which order slots are taken."""

from enum import StrEnum


class Pool(StrEnum):
    """The limits on the database and the object store, named as in `WorkLimits`.

    They stand in the order of their slots: a task that holds one may wait only for a later one. In any other order, two
    tasks could wait for each other.
    """

    SEARCHES = "searches"  # queries that may read many rows
    CHANGES = "changes"
    READS = "reads"  # queries for a few rows
    TRANSFERS = "transfers"  # calls to the object store


def _methods(
    *, searches: str = "", changes: str = "", reads: str = "", transfers: str = "", free: str = ""
) -> dict[str, Pool | None]:
    """Returns the pool of each method. The arguments list the methods' names, with spaces between them."""
    names = {Pool.SEARCHES: searches, Pool.CHANGES: changes, Pool.READS: reads, Pool.TRANSFERS: transfers, None: free}
    return {method: pool for pool, methods in names.items() for method in methods.split()}


# By the port's name in `Ports`. A method is free if it mostly answers from memory, or if health checks or the sweep
# need it whatever the load.
POOLS = {
    "images": _methods(
        searches="bearing_marks takedown_traces",
        changes="add add_source_copy change end_taken_down lend_placeholders mark_deleted record_takedown remove "
        "resolve_add take_due_deletions",
        reads="get job oldest_snapshot upload viewed",
        free="check",
    ),
    "renditions": _methods(changes="add_rendition retry_renditions", reads="linked rendition"),
    "remakes": _methods(searches="retired retired_for", changes="edit forget_retired", reads="retired_of"),
    "embedded": _methods(
        changes="give_up_reading record_embedded request_readings take_due_readings", reads="awaiting_reading"
    ),
    "variants": _methods(searches="charged_bytes of_image", changes="free_bytes mark_used record remove"),
    "keys": _methods(
        changes="discard_copy mark_linked",
        reads="by_key earlier_versions is_pinned trashed_with versions waiting_copies waiting_uploads",
    ),
    "hidden_files": _methods(
        searches="list_hidden_files", changes="add_hidden_file remove_hidden_file", reads="blocking hidden_file"
    ),
    "paths": _methods(
        searches="sample_copies",
        changes="commit forget_closed forget_paths mark_purged note_purge",
        reads="is_closed look_up refused_hashes",
    ),
    "catalog": _methods(
        searches="all_jobs bytes_under candidate_ids failures folders images_by_id job_ids page tag_counts "
        "uploads_by_id usage"
    ),
    "jobs": _methods(
        changes="cancel claim claim_batch claim_others complete complete_batch fail finish release renew requeue "
        "retry_failed",
        reads="next_lanes",
    ),
    "dispatch": _methods(
        searches="waiting_for_others",
        changes="end_outage_pauses end_pauses make_all_due make_stranded_due mark_published mark_queued take_due "
        "take_waiting",
    ),
    "tickets": _methods(
        searches="open_tickets_of",
        changes="add_ticket delete_ticket forget_tickets release_upload reserve_upload",
        reads="ticket ticket_with",
    ),
    "events": _methods(changes="add_invalidation forget_events restore_order", reads="events_after latest_event"),
    "webhooks": _methods(
        searches="deliveries due_webhooks",
        changes="add_delivery add_webhook change_webhook disable_webhook note_delivered note_failed remove_webhook "
        "retry_delivery take_delivery",
        reads="webhook webhooks_of",
    ),
    "upkeep": _methods(
        searches="deleted_images due_work known_images pinned scan scan_deletions scan_variants trashed_before",
        changes="claim_chore forget_deliveries forget_expired_keys purge remove_rollback_files set_retention_clock",
        reads="estimated_rows now retention_clock",
    ),
    "ownership": _methods(
        changes="record_claim record_place replace_sign_record",
        reads="database_id has_claim instance sign_record was_transferred",
    ),
    "health": _methods(
        searches="backlog",
        reads="connection_usage databases_with_changed_collation has_search_index",
        free="probe_standby",
    ),
    "api_keys": _methods(changes="add_api_key note_api_key_use remove_api_key", reads="all_api_keys"),
    "accounts": _methods(
        searches="accounts has_data has_jobs has_untried_deletions tickets_of",
        changes="begin_erasure end_erasure forget_erasures mark_images_deleted remove_records remove_tickets "
        "wipe_free_space",
        reads="check_writer erasures",
    ),
    "quotas": _methods(searches="preload_quotas", changes="set_quota", reads="own_quotas", free="quota_of"),
    "reports": _methods(searches="figures list_jobs", changes="forget_reports save_report", reads="live_reports"),
    "audit": _methods(searches="list_entries", changes="add_entries forget_entries", free="is_on keeps_picture_names"),
    "names": _methods(searches="find_names names_of", changes="expire_names forget_names remember_name"),
    "blobs": _methods(
        transfers="allow_uploads_from copy delete deletion_hold fetch head is_shared open owner_hash put read "
        "renew_sign sync",
        free="check check_free_space keys link upload_link upload_origin write_fault",
    ),
}
