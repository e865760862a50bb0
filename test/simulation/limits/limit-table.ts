/** The small values of the constants in one file. `HELD_MAX.bytes` names a property of a constant. */
type SmallValues = Readonly<Record<string, readonly number[]>>

/**
 * The size constants that a simulation is too small to reach, by their file in `lib`. Every guarantee must hold with these values.
 *
 * A constant is computed anew for each seed, and never exceeds that result. So one that is derived from another keeps its ratio, if
 * it is listed after it. It needs no values of its own.
 *
 * These keep their real size, because a guarantee ends there by design: `SEEN_RANGES_MAX`, `CONTEXT_MAX`, `IDS_MAX` of the absent ids,
 * and the limits for values, decoders and admission.
 */
export const SMALL_LIMITS: Readonly<Record<string, SmallValues>> = {
  'base/collections/key-buckets': { STALE_MAX: [1] },
  'base/collections/queue-map': { BATCH: [1, 4] },
  'base/collections/ranges': { BLOCK_MAX: [2, 4] },
  'base/collections/small-map': { LISTED_MAX: [1, 2] },
  'base/collections/timer-wheel': { STALE_MAX: [1, 8], CLEANED_AT_ONCE: [2] },

  'channel/pubsub/outgoing': { WINDOW_BYTES: [1_000] },
  'channel/pubsub/stream': { BATCH_BYTES: [100] },
  'channel/transport/channel-sender': { DIRTY_KEY_LIMIT: [1, 4] },
  'channel/transport/connection': { WORK_BYTES: [2_048] },

  'replication/copy/deferred-deltas': { DOTS_MAX: [1, 4] },
  'replication/copy/local-copy': { JOINING_RANGES_MAX: [6, 12], TRANSFERRED_RANGES_MAX: [], LIVE_RANGES_MAX: [] },
  'replication/copy/repeated-removals': { PER_TICK_MAX: [1, 3] },
  'replication/image/image-wait': {
    FITTING_DOTS_MAX: [2, 20],
    'HELD_MAX.messages': [4, 40],
    'HELD_MAX.bytes': [1_000],
    INTERRUPTIONS_MAX: [1, 2],
  },
  'replication/image/image-writer': { VALUES_PER_FRAME: [3, 20] },
  'replication/image/outgoing-image': {
    'BATCH.frames': [2, 8],
    'STEP.records': [4],
    STEPS_MAX: [2, 8],
    REMEMBERED_MAX: [3],
    FREE_ROWS_MAX: [0],
  },
  'replication/invalidation/expiry': { ROUND_MIN: [2], ROUND_MAX: [10], CHECKS_MAX: [4, 16] },
  'replication/invalidation/tombstone-collector': { SCAN_MAX: [2, 8], BACKLOG: [1, 4] },
  'replication/invalidation/touches': { BATCH_MAX: [1, 3] },
  'replication/messages/fragments': { PART_BYTES: [300, 2_000], WHOLE_BYTES_MAX: [2_000], PARTS_MAX: [] },
  'replication/outbox': { BYTES_MAX: [100, 1_000] },
  'replication/records/attributes': { LISTED_MAX: [1, 3] },
  'replication/records/bucket-index': { CHANGED_MAX: [1, 4], SORTED_MAX: [1] },
  'replication/records/record-arena': { SLAB_BYTES: [2_048, 8_192], SLACK_SLABS: [1], RUN_BYTES: [200, 1_000] },
  'replication/records/record-packer': { LISTED_MAX: [1, 2] },
  'replication/records/record-table': { STEPS_MAX: [2, 8], VISITS_MAX: [4, 16], COMPACTED_MAX: [1, 4] },
  'replication/records/table-memory': { READ_MAX: [1, 4] },
  'replication/repair/digest-exchange': { PULL_DELTAS_MAX: [2, 8] },
  'replication/repair/missed-accesses': { RECORDS_MAX: [4, 16] },
  'replication/repair/transfer-client': { BUCKET_HASHES_MAX: [1], REQUEST_HASHES_MAX: [1, 4] },
  'replication/repair/transfer-donor': { CHUNKS_MAX: [1, 2] },

  'state/counting/hit-format': { HITS_MAX: [1, 3] },
  'state/sync/chunk-window': { WINDOW_BYTES: [32_000, 64_000] },
  'state/sync/outbox': { BATCH_BYTES: [50, 300] },
  'state/sync/slices': { SLICE: [1, 3] },
  'state/table/rows': { KEPT_ROWS: [1] },
  'state/table/table': { CLEAR_SEARCH_ROWS: [1, 4] },
  'state/table/transfer': { CHUNK_BYTES: [50, 300], SCAN_ROWS: [2, 8] },
  'state/table/version-vector': { RANGES_MAX: [1, 2] },

  'sessions/session/id-index': { RECENT_MAX: [1, 4] },
  'sessions/session/plain-values': { CACHED_BYTES_MAX: [100] },
  'sessions/session/session-delta': { COMPARED_MAX: [1] },
  'sessions/session/write-token': { ORIGINS_MAX: [1] },
  'sessions/users/local-index': { AHEAD_MAX: [1] },
  'sessions/users/login-limits': { BATCH_MAX: [1, 2] },

  'storage/disk/disk-scope': { WRITE_BYTES: [200], WRITE_RECORDS: [1, 3] },
  'storage/disk/housekeeping': { CHECKS_MAX: [4, 16], PASSIVATIONS_MAX: [1, 4], SAMPLED_ROWS: [4] },
  'storage/disk/image-file': { READ_BYTES: [300, 2_000], ALTERED_MAX: [1, 4] },
  'storage/disk/tables/table-files': { READ_BYTES: [100] },
  'storage/disk/tables/table-on-disk': { FILES_MAX: [2] },
  'storage/disk/tables/table-share': { 'SURPLUS_MIN.bytes': [500] },
  'storage/placement/client-accesses': { KEYS_MAX: [1, 3] },
  'storage/placement/partitioned-store': { LOST_MAX: [1], REASONS_MAX: [1] },
  'storage/placement/promises': { ASKING_MAX: [2, 4] },
}

/** The URL of a compiled file of that table. */
export function urlOf(file: string): string {
  return new URL(`../../../lib/${file}.js`, import.meta.url).href
}
