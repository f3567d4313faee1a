dcs:
  synchronous_mode_strict: true
  synchronous_node_count: 2
