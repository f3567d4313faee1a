"""From caches, Patroni and the catalogs to facts. Nothing here writes."""
