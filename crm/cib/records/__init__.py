"""What single features store in the CIB, with one module for each. Read `acceptances` first, as an example."""
