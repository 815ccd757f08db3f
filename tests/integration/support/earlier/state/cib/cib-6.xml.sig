{"sha256": "1e74ce6e3b35c330da892e094328c8abce35463fc208d7bfae5e4868e34a854a", "version": "0.6.0", "serial": 6, "lineage": "3.1q:4"}
