dcs:
  postgresql:
    parameters:
      effective_cache_size: 375MB
      work_mem: 4MB
      maintenance_work_mem: 31MB
      autovacuum_work_mem: 16MB
      max_parallel_workers_per_gather: '0'
      max_parallel_maintenance_workers: '0'
      max_wal_size: 1GB
      wal_compression: lz4
