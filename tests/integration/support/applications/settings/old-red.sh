# The settings of Node-RED before 2.0 have no flowFile. The file of the flows then has the name of the host.
NAME=old-red PORT=1881 bash -e "$(dirname "$0")/node-red.sh"
[ "$(hostname)" = n1 ] || exit 0
runuser -u old-red -- mkdir /home/old-red/.node-red
sed '/^ *flowFile:/d' /usr/local/lib/node_modules/node-red/settings.js |
    install -o old-red -m 644 /dev/stdin /home/old-red/.node-red/settings.js
