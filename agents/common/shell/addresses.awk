# Compares the list of ocf:vigil:Addresses with the lines of `ip -o address show`. The variable `want` selects the output:
#
#   add       a command for `ip -batch` for each address that is not on its interface
#   delete    one for each address that the machine has, last one first, so that no secondary address is promoted
#   foreign   the lines of all other addresses
#
# Two lines with "=" come before the commands, so that a move waits for only one run: the first mistake in the list, and
# "INTERFACE ADDRESS,ADDRESS;" for each interface and family.

# Return the one spelling of an address, or "" if it is none.
function spelled(text,    part, parts, i, fill, result) {
    if (!index(text, ":")) return (text ".") ~ IPV4 ? text : ""
    sub(/^::/, "0::", text)
    sub(/::$/, "::0", text)
    for (i = split(text, part, ":"); i <= 8; i++) fill = fill ":0"
    sub(/::/, fill ":", text)
    if (split(tolower(text), part, ":") != 8) return ""
    for (i = 1; i <= 8; i++) {
        if (part[i] !~ /^[0-9a-f]+$/ || length(part[i]) > 4) return ""
        result = result substr("000" part[i], length(part[i])) ":"
    }
    return result
}

# Each link has its own link-local addresses. An address on lo is that of a real server, unless the list puts it there.
function identity(address, nic) {
    if (index(address, ":")) address = spelled(address)
    return address ~ /^fe[89ab]/ || nic == "lo" ? address "%" nic : address
}

function refuse(word, expected) {
    if (mistake == "") mistake = "addresses has '" word "', expected " expected
}

function read_word(n, word,    field, fields, own, i, key) {
    fields = split(word, field, ",")
    if (split(field[1], own, "/") != 2 || spelled(own[1]) == "" || own[2] !~ /^[0-9]+$/ || own[2] + 0 > (own[1] ~ /:/ ? 128 : 32))
        refuse(word, "an address with its prefix length, such as 192.0.2.10/24")
    ip[n] = own[1]
    device[n] = ENVIRON["USUAL_NIC"]
    # Duplicate address detection keeps an IPv6 address unusable for a second.
    options[n] = field[1] (ip[n] ~ /:/ ? " nodad" : "")
    for (i = 2; i <= fields; i++) {
        if (field[i] !~ /^((dev|label|brd|scope|peer|preferred_lft)=[-+0-9A-Za-z_.:@\/]+|home|mngtmpaddr|noprefixroute|autojoin)$/)
            refuse(word, "dev=, label=, brd=, scope=, peer=, preferred_lft=, home, mngtmpaddr, noprefixroute or autojoin after a comma")
        sub(/=/, " ", field[i])
        if (field[i] ~ /^dev /) device[n] = substr(field[i], 5)
        else options[n] = options[n] " " field[i]
    }
    if (device[n] !~ /^[-+0-9A-Za-z_.@]+$/) refuse(word, "an interface in dev= or in the parameter nic")
    key = identity(ip[n], device[n])
    if (key in number) refuse(word, "each address once")
    number[key] = n
}

BEGIN {
    OCTET = "(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])[.]"
    IPV4 = "^" OCTET OCTET OCTET OCTET "$"
    count = split(ENVIRON["OCF_RESKEY_addresses"], words, " ")
    for (n = 1; n <= count; n++) read_word(n, words[n])
}

# "2: eth0    inet 192.0.2.10/24 brd ...", or "5: tun0    inet 192.0.2.10 peer 192.0.2.1/32 ..."
NF {
    split($4, found, "/")
    key = identity(found[1], $2)
    if (key in number) {
        if ($2 == device[number[key]]) present[number[key]] = 1
        deletion[++held] = "address delete " $4 ($5 == "peer" ? " peer " $6 : "") " dev " $2
    } else if (want == "foreign") print
}

END {
    if (want == "foreign") exit
    for (n = 1; n <= count; n++) {
        key = device[n] " " (ip[n] ~ /:/)
        before = (key in group) ? group[key] "," : device[n] " "
        group[key] = before ip[n]
    }
    for (key in group) groups = groups group[key] ";"
    print "=" mistake "\n=" groups
    while (want == "delete" && held) print deletion[held--]
    for (n = 1; want == "add" && n <= count; n++) if (!(n in present)) print "address add " options[n] " dev " device[n]
}
