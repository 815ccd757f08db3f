# The wiki has SQLite, so all its data are files. Everybody may edit and upload, and only the runner does the jobs.
made=$VIGIL_LAB_SHARED/LocalSettings.php
if [ "$(hostname)" = n1 ]; then
    install -d -o www-data -g www-data /var/lib/mediawiki/data /run/wiki
    runuser -u www-data -- php /var/lib/mediawiki/maintenance/install.php --dbtype sqlite --dbpath /var/lib/mediawiki/data \
        --confpath /run/wiki --server http://localhost --scriptpath /mediawiki --pass "$PASSWORD" Lab "$LOGIN" > /dev/null
    cat /run/wiki/LocalSettings.php - > "$made+" <<'END'
$wgPingback = $wgUseInstantCommons = $wgEnableEmail = false;
$wgEnableUploads = $wgGroupPermissions['*']['upload'] = $wgGroupPermissions['*']['noratelimit'] = true;
$wgFileExtensions[] = 'txt';
$wgJobRunRate = 0;
$wgDebugLogGroups['runJobs'] = '/var/log/mediawiki/jobs.log';
END
    mv "$made+" "$made"
fi
timeout 900 sh -c "until [ -e $made ]; do sleep 1; done"
install -m 644 "$made" /etc/mediawiki
a2enconf -q mediawiki
