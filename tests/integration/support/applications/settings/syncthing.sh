useradd --system --create-home --home-dir /var/lib/syncthing sync1
runuser -u sync1 -- syncthing generate --skip-port-probing > /dev/null
# It looks for no peers, and reports nothing.
sed -i -E 's/<((global|local)Announce|relays|nat|crashReporting)Enabled>true/<\1Enabled>false/; s/<urAccepted>0/<urAccepted>-1/
    s|<listenAddress>default|<listenAddress>tcp://0.0.0.0:22000|' /var/lib/syncthing/.config/syncthing/config.xml
runuser -u sync1 -- sh -c 'mkdir -p ~/Sync/.stfolder; echo shared > ~/Sync/letter'
