"""Node attributes with delays or private values. All others are only in the CIB. No I/O here. Read `table` first."""
