namespace Redis.Server.Frontend.Configuration;

/// <summary>Which connections may use a dangerous command (enable-debug-command, enable-protected-configs).</summary>
internal enum CommandAccess
{
    No,
    Yes,
    Local,
}

/// <summary>Whether TLS clients must present a certificate.</summary>
internal enum TlsClientAuthentication
{
    No,
    Yes,
    Optional,
}

/// <summary>The configuration names of enum values that several options share.</summary>
internal static class EnumNames
{
    public static (string, LogVerbosity)[] LogVerbosities =>
        [("debug", LogVerbosity.Debug), ("verbose", LogVerbosity.Verbose), ("notice", LogVerbosity.Notice),
            ("warning", LogVerbosity.Warning)];

    public static (string, CommandAccess)[] CommandAccesses =>
        [("no", CommandAccess.No), ("yes", CommandAccess.Yes), ("local", CommandAccess.Local)];

    public static (string, TlsClientAuthentication)[] TlsClientAuthentications =>
        [("no", TlsClientAuthentication.No), ("yes", TlsClientAuthentication.Yes),
            ("optional", TlsClientAuthentication.Optional)];
}
