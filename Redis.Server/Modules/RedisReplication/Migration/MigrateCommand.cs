using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>The arguments of the subcommand <c>migrate</c>, which moves a running Redis into the cluster.</summary>
internal sealed class MigrateCommand(SubcommandSyntax syntax)
{
    public const string SourceVariable = "MIGRATE_FROM_AUTH";
    public const string SentinelVariable = "MIGRATE_SENTINEL_AUTH";

    private readonly Lazy<IReadOnlyList<string>> _node =
        syntax.Positional("host:port", "Any node.", SubcommandSyntax.Address, max: 1);

    private readonly Lazy<string?> _from = syntax.Text("--from", "host:port", "The old master.", isRequired: true);

    private readonly Lazy<string?> _fromUser = syntax.Text("--from-user", "user",
        $"The user at the old servers. The variable {SourceVariable} has the password.");

    private readonly Lazy<bool> _fromTls =
        syntax.Flag("--from-tls", "Connect to the old servers and Sentinels with TLS, using the same files.");

    private readonly Lazy<string?> _sentinel = syntax.Text("--sentinel", "host:port", "Any of the old Sentinels.");
    private readonly Lazy<string?> _masterName = syntax.Text("--master-name", "name", "Their name for the master.");

    private readonly Lazy<string?> _sentinelUser = syntax.Text("--sentinel-user", "user",
        $"The user at the Sentinels. The variable {SentinelVariable} has the password.");

    private readonly Lazy<bool> _dryRun = syntax.Flag("--dry-run", "Only check.");
    private readonly Lazy<bool> _yes = syntax.Flag("--yes", "Do not ask before the cut-over.");
    private readonly Lazy<bool> _replace = syntax.Flag("--replace", "Delete the data that the cluster has.");

    private readonly Lazy<bool> _noRewrite =
        syntax.Flag("--no-rewrite", "Do without CONFIG REWRITE. The old servers must then not restart.");

    private readonly Lazy<bool> _finish =
        syntax.Flag("--finish", "Confirm that the old servers are stopped, and remove what remains of them.");

    private readonly Lazy<bool> _abort = syntax.Flag("--abort", "Before the cut-over, end the migration.");
    private readonly Lazy<bool> _back = syntax.Flag("--back", "After the cut-over, return to the old master.");

    private readonly (Lazy<NodeAccess> Access, Lazy<TlsArguments> Tls) _connection = syntax.ConnectionAndTls();

    public static Subcommand Subcommand =>
        new("migrate", "Moves a running Redis or Valkey into the cluster.", syntax =>
        {
            MigrateCommand command = new(syntax);
            syntax.Describe("The exit code is 0 once the intended side is the master.");
            syntax.Handle(context => context.RunUntilSignal(stop => command.Run(context, stop)));
        });

    private int Run(ToolContext context, CancellationToken stop)
    {
        if (new[] { _finish, _abort, _back }.Count(flag => flag.Value) > 1)
            throw syntax.Invalid("--finish, --abort and --back exclude each other");

        MigrationOptions options = new(_dryRun.Value, _yes.Value, _replace.Value, Rewrites: !_noRewrite.Value);
        RemoteServer source = OldServer("--from", _from.Value!, _fromUser.Value, SourceVariable);
        SentinelGroup? sentinels = (_sentinel.Value, _masterName.Value) switch
        {
            (null, null) => null,
            ({ } address, { } name) =>
                new(OldServer("--sentinel", address, _sentinelUser.Value, SentinelVariable), name),
            _ => throw syntax.Invalid("--sentinel and --master-name must be given together"),
        };
        using TargetCluster cluster = new(_node.Value[0], _connection.Access.Value);
        MigrationSite site = new(source, sentinels, cluster, options, context, stop);
        try
        {
            if (_finish.Value)
                new Retirement(site).Run();
            else if (_abort.Value)
                new Abandonment(site).Run();
            else if (_back.Value)
                new WayBack(site).Run();
            else
                new MigrationRun(site).Run();

            return ExitCode.Success;
        }
        catch (OperationCanceledException)
        {
            context.Report("stopped; the same command goes on from here");
        }
        catch (IOException exception)
        {
            context.Report($"migrate failed: {RemoteServer.Describe(exception)}");
        }

        return ExitCode.CommandFailed;
    }

    private RemoteServer OldServer(string option, string address, string? user, string variable)
    {
        // The message leaves the text out, because a URL may contain a password.
        if (!HostPort.TryParse(address, out _, out _) || address.Contains('@', StringComparison.Ordinal))
            throw syntax.Invalid($"'{option}': expected host:port");

        string password = Environment.GetEnvironmentVariable(variable)?.TrimEnd('\r', '\n') ?? "";
        NodeAccess access = new(user ?? "", password, _fromTls.Value ? _connection.Tls.Value.LoadFiles() : null);
        return new RemoteServer(address, access)
        {
            LoginAdvice = $"For a password set {variable}, and for a user add {option}-user",
            TlsAdvice = _fromTls.Value ? "" : "If it uses TLS, add --from-tls",
        };
    }
}
