"""The messages between clients and gateway: cluster.proto, and the code that protoc generates from it
(`make proto`).

Read `cluster.proto` first.
"""
