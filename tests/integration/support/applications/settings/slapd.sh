# The package makes the directory from the answers in node.sh.
slapcat | grep -q "^dn: dc=example,dc=org"
