keytool -genkeypair -keyalg EC -alias tomcat -dname "CN=$DOMAIN" -keystore /etc/tomcat10/site.p12 -storepass "$PASSWORD"
chown root:tomcat /etc/tomcat10/site.p12
chmod 640 /etc/tomcat10/site.p12
store="certificateKeystoreFile=\"/etc/tomcat10/site.p12\" certificateKeystorePassword=\"$PASSWORD\""
connector="<Connector port=\"8443\" SSLEnabled=\"true\"><SSLHostConfig><Certificate $store/></SSLHostConfig></Connector>"
sed -i "s|<Service name=\"Catalina\">|&$connector|" /etc/tomcat10/server.xml
install -d -o tomcat -g tomcat /var/lib/tomcat10/webapps/shop
echo deployed > /var/lib/tomcat10/webapps/shop/index.html
