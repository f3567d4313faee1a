"""Child objects other than the members and poolers: Services, certificates, jobs, policies and event streams."""
