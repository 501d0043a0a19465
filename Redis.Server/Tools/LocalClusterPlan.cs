using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>
/// The layout of the cluster that the subcommand local-cluster starts on this machine: its nodes, ports, directories
/// and server options.
/// </summary>
internal sealed record LocalClusterPlan(int Nodes, int FirstPort, string Directory, IReadOnlyList<string> NodeOptions,
    string Password)
{
    public const string Host = "127.0.0.1";

    /// <summary>The credentials with which this process connects to the nodes.</summary>
    public NodeAccess Access { get; private init; } = NodeAccess.Plain;

    /// <summary>The same credentials as options for redis-cli and redis-benchmark, each preceded by a space.</summary>
    public string ToolOptions { get; private init; } = "";

    /// <summary>Whether the nodes accept only TLS.</summary>
    private bool IsSecure => Access.Tls is not null;

    /// <summary>
    /// The tls-* options with absolute paths, because each node would resolve a relative one against its own directory.
    /// </summary>
    private IReadOnlyList<string> AbsoluteTlsPathOptions { get; init; } = [];

    /// <summary>Metrics port of the first node; the other nodes use the following ports. 0 disables metrics.</summary>
    public int MetricsPort { get; init; }

    private string PageHost { get; init; } = Host;

    /// <summary>Nodes reach each other this many ports higher, where a benchmark's proxies listen.</summary>
    public int ProxyOffset { get; init; }

    /// <summary>Whether the nodes give up some peak speed to become fast sooner. Benchmarks leave it off.</summary>
    public bool WarmsUpQuickly { get; private init; }

    /// <summary>The number of Raft groups among which the hash slots are divided.</summary>
    public int Groups { get; private init; } = 1;

    /// <summary>The plan of each group. Groups have consecutive ports and sibling directories.</summary>
    public IReadOnlyList<LocalClusterPlan> EachGroup =>
        Groups == 1 ? [this] : [.. Enumerable.Range(0, Groups).Select(PlanOf)];

    /// <summary>The server to start, and its first arguments; by default this executable.</summary>
    public IReadOnlyList<string> Program { get; init; } = CurrentProcessCommand();

    /// <summary>
    /// Declares the arguments of local-cluster, and returns the function that makes a plan from them.
    /// </summary>
    public static Func<ToolContext, LocalClusterPlan> Define(SubcommandSyntax syntax)
    {
        Lazy<long?> nodes = syntax.Number("--nodes", "n", "Nodes in each group, an odd number. Default: 3.", 1, 99);
        Lazy<long?> groups = syntax.Number("--groups", "n", "Groups that share the slots. Default: 1.", 1, 33);
        Lazy<long?> port = syntax.Number("--port", "port", "The first of the nodes' ports. Default: 5001.", 1, 65535);
        Lazy<string?> directory = syntax.Text("--dir", "directory", "The nodes' data. Default: ./local-cluster.");
        Lazy<IReadOnlyList<string>> options = syntax.ServerArguments("Options for every node.");
        return context =>
        {
            int nodeCount = (int)(nodes.Value ?? 3);
            int firstPort = (int)(port.Value ?? 5001);
            string path = directory.Value ?? "./local-cluster";
            if (path.Length == 0)
                throw syntax.Invalid("--dir is empty");
            if (options.Value is [var stray, ..] && !stray.StartsWith("--", StringComparison.Ordinal))
                throw syntax.Invalid($"'{stray}' is not an option. Use --nodes for a number, or --include for a file");

            LocalClusterPlan plan = new(nodeCount, firstPort, path, options.Value, Password: "")
            {
                Groups = (int)(groups.Value ?? 1),
                WarmsUpQuickly = true,
            };
            return plan.Resolve(context.Modules);
        };
    }

    /// <summary>
    /// Validates the plan, and derives the password, TLS settings and metrics port from the nodes' options.
    /// </summary>
    /// <exception cref="ConfigurationException">
    /// An argument is invalid, or the nodes would reject an option.
    /// </exception>
    public LocalClusterPlan Resolve(IReadOnlyList<ServerModule> modules)
    {
        if (Nodes % 2 == 0)
        {
            throw Invalid(
                $"nodes {Nodes}", $"use an odd number: {Nodes} nodes survive no more failures than {Nodes - 1}, "
                + $"because a majority of {Nodes} is {(Nodes / 2) + 1}");
        }
        int processes = Groups * Nodes;
        if (FirstPort + processes - 1 > 65535)
            throw Invalid($"port {FirstPort}", "the ports would end beyond 65535");
        // Parse the options as a node would. The placeholder tls-port satisfies the options that require TLS to be
        // enabled.
        ServerOptions parsed =
            CommandLine.Parse(modules, ["--port", "0", "--tls-port", "1", .. NodeOptions], TextReader.Null);
        int metricsPort = (int)((parsed.Table.Find("metrics-port") as IntegerOption)?.Value ?? 0);
        if (metricsPort + processes - 1 > 65535)
            throw Invalid($"metrics-port {metricsPort}", "the ports would end beyond 65535");
        LocalClusterPlan plan = this with
        {
            Directory = Path.GetFullPath(Directory),
            Password = parsed.Security.RequirePass,
            MetricsPort = metricsPort,
            PageHost = PageHostOf(parsed),
        };
        return plan.WithAccess(parsed);
    }

    /// <summary>Adds the password and TLS settings with which this process and the Redis tools connect.</summary>
    private LocalClusterPlan WithAccess(ServerOptions parsed)
    {
        List<string> tool = Password.Length > 0 ? ["-a", Password] : [];
        TlsSection tls = parsed.Tls;
        if (tls.CertFile.Length == 0)
            return this with { Access = new NodeAccess("", Password, null), ToolOptions = QuoteAll(tool) };

        string ca = tls.CaCertFile.Length > 0 ? parsed.ResolvePath(tls.CaCertFile) : "";
        string caDirectory = tls.CaCertDir.Length > 0 ? parsed.ResolvePath(tls.CaCertDir) : "";
        bool hasClientPair = tls.ClientCertFile.Length > 0;
        string cert = hasClientPair ? tls.ClientCertFile : tls.CertFile;
        string key = hasClientPair ? tls.ClientKeyFile : tls.KeyFile;
        string[] authority = ca.Length > 0 ? ["--cacert", ca] : ["--cacertdir", caDirectory];
        tool.AddRange(["--tls", .. authority]);
        tool.AddRange(["--cert", parsed.ResolvePath(cert), "--key", parsed.ResolvePath(key)]);
        try
        {
            return this with
            {
                Access = new NodeAccess("", Password, TlsSettings.Load(parsed).ClientTo),
                ToolOptions = QuoteAll(tool),
                AbsoluteTlsPathOptions = [.. parsed.Table.All
                    .Where(option => IsTlsPath(option.Name) && option.Text.Length > 0)
                    .SelectMany(option => (string[])[$"--{option.Name}", parsed.ResolvePath(option.Text)])],
            };
        }
        catch (FormatException e)
        {
            throw Invalid("tls-cert-file", e.Message);
        }
    }

    private LocalClusterPlan PlanOf(int group)
    {
        int first = group * KeySlot.Count / Groups;
        int last = ((group + 1) * KeySlot.Count / Groups) - 1;
        return this with
        {
            Groups = 1,
            FirstPort = FirstPort + (group * Nodes),
            MetricsPort = MetricsPort > 0 ? MetricsPort + (group * Nodes) : 0,
            Directory = Path.Combine(Directory, $"group{group + 1}"),
            NodeOptions = [
                "--raft.sharding", "yes", "--raft.slot-config",
                string.Create(CultureInfo.InvariantCulture, $"{first}:{last}"), .. NodeOptions],
        };
    }

    private static string PageHostOf(ServerOptions parsed)
    {
        string? first = parsed.Table.Find("metrics-bind")?.Text.Split(' ')[0];
        return IPAddress.TryParse(first, out IPAddress? address) && !address.Equals(IPAddress.Any) ? first : Host;
    }

    private static bool IsTlsPath(string option) =>
        option is "tls-cert-file" or "tls-key-file" or "tls-client-cert-file" or "tls-client-key-file"
            or "tls-ca-cert-file" or "tls-ca-cert-dir";

    private static string QuoteAll(List<string> words) =>
        string.Concat(words.Select(word => " " + ShellSyntax.OfThisSystem.Quote(word)));

    /// <summary>
    /// Creates the directories and checks the ports, so that problems are reported before anything starts.
    /// </summary>
    /// <exception cref="ConfigurationException">A port is busy, or the directory cannot be written.</exception>
    public void Prepare()
    {
        foreach (int port in Enumerable.Range(FirstPort, Nodes))
            EnsureFree(port, "port");
        foreach (int port in Enumerable.Range(MetricsPort, MetricsPort > 0 ? Nodes : 0))
            EnsureFree(port, "metrics-port");
        for (int node = 1; node <= Nodes; node++)
        {
            string directory = DirectoryOf(node);
            try
            {
                System.IO.Directory.CreateDirectory(directory);
                string probe = Path.Combine(directory, ".probe");
                File.WriteAllBytes(probe, []);
                File.Delete(probe);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                throw Invalid($"dir {Directory}", $"cannot be written ({e.Message}); choose another with --dir");
            }
        }
    }

    public int PortOf(int node) => FirstPort + node - 1;

    public string PeerAddressOf(int node) => $"{Host}:{PortOf(node) + ProxyOffset}";

    public int MetricsPortOf(int node) => MetricsPort + node - 1;

    public Uri PageOf(int node) => new UriBuilder(Uri.UriSchemeHttp, PageHost, MetricsPortOf(node)).Uri;

    public string DirectoryOf(int node) => Path.Combine(Directory, $"node{node}");

    /// <summary>
    /// The command line of a node. The user's options override the defaults before them. The node's own metrics port
    /// and the absolute TLS paths come last, and replace the user's values.
    /// </summary>
    public IReadOnlyList<string> ArgumentsOf(int node)
    {
        string port = PortOf(node).ToString(CultureInfo.InvariantCulture);
        string[] ports = IsSecure ? ["--tls-cluster", "yes", "--port", "0", "--tls-port", port] : ["--port", port];
        string[] password = Password.Length > 0 ? ["--raft.cluster-password", Password] : [];
        string[] metrics =
            MetricsPort > 0 ? ["--metrics-port", MetricsPortOf(node).ToString(CultureInfo.InvariantCulture)] : [];
        return
        [
            .. ports,
            "--bind", Host,
            "--dir", DirectoryOf(node),
            "--logfile", "node.log",
            "--raft.addr", PeerAddressOf(node),
            .. password,
            .. NodeOptions,
            .. metrics,
            .. AbsoluteTlsPathOptions,
        ];
    }

    /// <summary>The command that starts this program: its executable, or dotnet and its assembly.</summary>
    public static IReadOnlyList<string> CurrentProcessCommand()
    {
        string program = Environment.ProcessPath!;
        bool isDotnet = Path.GetFileNameWithoutExtension(program) == "dotnet";
        return isDotnet ? [program, Environment.GetCommandLineArgs()[0]] : [program];
    }

    private static void EnsureFree(int port, string option)
    {
        try
        {
            using Socket probe = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
            // With SO_REUSEADDR, connections in TIME_WAIT do not count as a listener. On Windows the option would let
            // the probe bind even beside a real listener, so it is not set there.
            probe.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress,
                !OperatingSystem.IsWindows());
            probe.Bind(new IPEndPoint(IPAddress.Loopback, port));
            probe.Listen(1);
        }
        catch (SocketException e)
        {
            throw Invalid(
                $"{option} {port}", $"cannot be listened on ({e.Message}); choose other ports with --{option}");
        }
    }

    private static ConfigurationException Invalid(string what, string reason) =>
        new("local-cluster's arguments", 0, what, reason);
}
