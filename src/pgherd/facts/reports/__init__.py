"""What members report in Patroni's tags and in the annotations of their pods."""
