"""Says which protection a cluster loses by an edit of its configuration. Read `losses` first."""
