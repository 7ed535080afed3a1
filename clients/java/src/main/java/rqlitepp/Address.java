package rqlitepp;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.Arrays;
import java.util.List;

/** The parts of "HOST:PORT", or of "HOST:PORT at IP" for a host with several addresses. The target is IP or HOST. */
record Address(String listed, String host, int port, String target) {
    private static final String SEPARATOR = " at ";

    static Address of(String address) {
        String listed = listedOf(address);
        int colon = listed.lastIndexOf(':');
        String host = listed.substring(0, colon).replace("[", "").replace("]", "");
        String target = listed.equals(address) ? host : address.substring(listed.length() + SEPARATOR.length());
        return new Address(listed, host, Integer.parseInt(listed.substring(colon + 1)), target);
    }

    static String listedOf(String address) {
        int end = address.indexOf(SEPARATOR);
        return end < 0 ? address : address.substring(0, end);
    }

    /** One for each address if the host has several. One for IPv4 and one for IPv6 are one machine. */
    List<String> resolve() throws UnknownHostException {
        List<InetAddress> all = Arrays.stream(InetAddress.getAllByName(host)).distinct().toList();
        return all.size() == all.stream().map(Object::getClass).distinct().count() ? List.of(listed)
                : all.stream().map(one -> listed + SEPARATOR + one.getHostAddress()).toList();
    }
}
