"""Wizards set up a whole service from a few values. The shell and the console use the same ones.

Read `recipes` first.
"""
