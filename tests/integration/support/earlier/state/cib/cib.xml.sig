{"sha256": "b15ce6bf1da371941cc0ddb05cfc846cbae7a326b8c4669fb7ce513feaace488", "version": "0.7.0", "serial": 7, "lineage": "3.1q:5"}
