"""Forms for the objects of the configuration, made from the meta-data that the shell uses. They know no HTML.

Read `model` first.
"""
