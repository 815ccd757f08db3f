{"sha256": "8c62632c4fed10b4386362e033b9cc964025ca73e0f14f6727de7fece7575df2", "version": "0.5.0", "serial": 5, "lineage": "3.1q:3"}
