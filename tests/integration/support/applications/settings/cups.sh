# The scheduler announces nothing, and writes its changes at once.
sed -i 's/^Browsing .*/Browsing No/' /etc/cups/cupsd.conf
echo 'DirtyCleanInterval 0' >> /etc/cups/cupsd.conf
