dcs:
  failsafe_mode: true
