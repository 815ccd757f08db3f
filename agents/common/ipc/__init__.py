"""The client of the local API, with its wire format and its errors. Read `client` first."""
