"""Implement the configure language: text for people, and the CIB elements that it stands for. Read `statements` first.

Theory of operation. A configuration text is a list of statements with one object each: `primitive web
ocf:vigil:WebServer params port=80`.
`lexer` splits a text into statements and words, and records the place of each word. `statements` passes each statement
to the parser of its keyword, which builds the CIB element. Parsers only set the object's own id. `ids` adds the others
afterwards: from the replaced element if the two correspond, else by convention. So an edited text changes only those
parts of the CIB that were edited.
`show` converts elements back to text. Both directions of a construct are in one module (`attributes`, `rules`,
`resources`, `constraints`, `options`), because they must agree: parsing the output of `show` gives the same
configuration. Elements that the language cannot express are printed as `xml <...>` and never dropped.

This package reads no files, asks no daemon, and does not judge a configuration as a whole (`crm.cib.validation.verify`
does). The parsers only refuse text that is not in the language.
"""
