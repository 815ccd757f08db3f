"""What an installation of Vigil adds to its machine: units, links, manual pages and files for other programs.

Read `layout` first.
"""
