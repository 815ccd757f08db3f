"""Judge an edited configuration before its commit: errors, advice, and what the cluster would do."""
