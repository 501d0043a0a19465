namespace Redis.Server.Tools;

/// <summary>The arguments with which an operator's tool logs in to nodes. The names are redis-cli's.</summary>
internal sealed class AccessArguments
{
    public const string Usage = "[--user USER] [--password PASSWORD] "
        + "[--tls [--cacert FILE | --cacertdir DIRECTORY] [--cert FILE --key FILE] [--insecure]]";

    private static readonly Dictionary<string, string> Files = new(StringComparer.Ordinal)
    {
        ["--cacert"] = "tls-ca-cert-file",
        ["--cacertdir"] = "tls-ca-cert-dir",
        ["--cert"] = "tls-cert-file",
        ["--key"] = "tls-key-file",
    };

    private readonly ServerOptions _options = new(modules: []);
    private string _user = "";
    private string _password = Environment.GetEnvironmentVariable("REDISCLI_AUTH") ?? "";
    private bool _usesTls;
    private bool _trustsAnyone;

    /// <summary>
    /// Reads the argument at a position, and its value. False if it is a different argument, or its value is missing.
    /// </summary>
    public bool TryTake(IReadOnlyList<string> arguments, ref int position)
    {
        string name = arguments[position];
        if (name is "--tls" or "--insecure")
        {
            _usesTls |= name == "--tls";
            _trustsAnyone |= name == "--insecure";
            return true;
        }

        if ((name is not ("--user" or "--password") && !Files.ContainsKey(name)) || position + 1 == arguments.Count)
            return false;

        string value = arguments[++position];
        if (name == "--user")
            _user = value;
        else if (name == "--password")
            _password = value;
        else
            _options.Table.Find(Files[name])!.Set([value]);

        return true;
    }

    /// <exception cref="FormatException">A file is missing or wrong.</exception>
    public NodeAccess ToAccess() =>
        new(_user, _password, _usesTls ? TlsSettings.OfTool(_options, _trustsAnyone) : null);
}
