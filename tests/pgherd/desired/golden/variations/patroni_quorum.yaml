dcs:
  synchronous_mode: true
  synchronous_node_count: 1
