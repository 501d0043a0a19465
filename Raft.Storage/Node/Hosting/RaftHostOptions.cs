using System.ComponentModel;
using System.Net;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Logging;

namespace Raft.Storage;

/// <summary>
/// Settings of a hosted node (<see cref="RaftServiceCollectionExtensions"/>), in types that can be bound from
/// configuration. Unset ones have the defaults of <see cref="RaftNodeOptions"/>.
/// </summary>
public sealed class RaftHostOptions
{
    private readonly List<Func<RaftNodeOptions, RaftNodeOptions>> _changes = [];

    /// <inheritdoc cref="RaftNodeOptions.Directory"/>
    public string Directory { get; set; } = "";

    /// <inheritdoc cref="RaftNodeOptions.Address"/>
    public string Address { get; set; } = "";

    /// <summary>
    /// As <see cref="RaftNodeOptions.Members"/>, but required: a single-node cluster lists its own address. If the list
    /// were optional, a misspelled configuration key would make each node bootstrap its own cluster.
    /// </summary>
    public string[] Members { get; set; } = [];

    /// <inheritdoc cref="RaftNodeOptions.ClusterName"/>
    public string ClusterName { get; set; } = "";

    /// <inheritdoc cref="RaftNodeOptions.Role"/>
    public Raft.Core.MemberRole Role { get; set; }

    /// <inheritdoc cref="RaftNodeOptions.PreferredLeader"/>
    public string? PreferredLeader { get; set; }

    /// <inheritdoc cref="RaftNodeOptions.ReplaceSlowLeader"/>
    public bool ReplaceSlowLeader { get; set; } = true;

    /// <inheritdoc cref="RaftNodeOptions.RemoveDeadAfter"/>
    public TimeSpan RemoveDeadAfter { get; set; }

    /// <inheritdoc cref="RaftNodeOptions.AllowDowngrade"/>
    public bool AllowDowngrade { get; set; }

    /// <summary>
    /// As <see cref="RaftNodeOptions.ApplicationVersion"/>. It describes the code, so prefer to set it with
    /// <see cref="Adjust"/>, which overrides the configuration. An old build that read a newer number from its
    /// configuration would apply new entries by its old rules.
    /// </summary>
    public int ApplicationVersion { get; set; }

    /// <inheritdoc cref="RaftNodeOptions.DigestInterval"/>
    public TimeSpan? DigestInterval { get; set; }

    /// <summary>The IP address and port to listen on. Default: derived from <see cref="Address"/>.</summary>
    public string? Listen { get; set; }

    /// <inheritdoc cref="RaftNodeOptions.Timeout"/>
    public TimeSpan? Timeout { get; set; }

    /// <inheritdoc cref="Raft.Core.RaftOptions.ElectionTimeout"/>
    public TimeSpan? ElectionTimeout { get; set; }

    /// <inheritdoc cref="Raft.Core.RaftOptions.HeartbeatInterval"/>
    public TimeSpan? HeartbeatInterval { get; set; }

    /// <inheritdoc cref="RaftNodeOptions.SnapshotInterval"/>
    public long? SnapshotInterval { get; set; }

    /// <inheritdoc cref="RaftNodeOptions.ScrubInterval"/>
    public TimeSpan? ScrubInterval { get; set; }

    /// <inheritdoc cref="RaftNodeOptions.SkippedEntries"/>
    public long[] SkippedEntries { get; set; } = [];

    /// <summary>
    /// Refused: use <see cref="SkippedEntries"/>. Without this property, the configuration's key would be ignored.
    /// </summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public long[] PassedOver { get; set; } = [];

    /// <summary>
    /// A PEM file with <see cref="RaftNodeOptions.Certificate"/>, followed by its intermediate certificates if it has
    /// any. TLS needs all three files. The node loads a renewed certificate and key within 10 s, unless the other
    /// nodes would refuse them. Default: no TLS.
    /// </summary>
    public string? CertificateFile { get; set; }

    /// <summary>A PEM file with the certificate's private key.</summary>
    public string? KeyFile { get; set; }

    /// <summary>A PEM file with <see cref="RaftNodeOptions.Authorities"/>. It is read only at the start.</summary>
    public string? AuthoritiesFile { get; set; }

    /// <inheritdoc cref="RaftNodeOptions.TrustedNetwork"/>
    public bool TrustedNetwork { get; set; }

    /// <summary>
    /// Whether a failure of the node stops the .NET host. The host's Run method then throws the cause, so that the
    /// process exits and can be restarted. If false, the failure is only logged and reported by
    /// <see cref="RaftHealthCheck{TResult}"/>. Default: true.
    /// </summary>
    public bool StopsHost { get; set; } = true;

    /// <summary>Changes the resulting <see cref="RaftNodeOptions"/>, for settings that this class lacks.</summary>
    /// <param name="change">Returns the options to use: <c>node => node with { … }</c>.</param>
    public void Adjust(Func<RaftNodeOptions, RaftNodeOptions> change)
    {
        ArgumentNullException.ThrowIfNull(change);
        _changes.Add(change);
    }

    /// <exception cref="ArgumentException">A setting is missing or wrong; the exception names it.</exception>
    internal RaftNodeOptions ToNodeOptions(ILoggerFactory loggers)
    {
        if (PassedOver is { Length: > 0 })
            throw Invalid(nameof(PassedOver), $"this option is named {nameof(SkippedEntries)}");

        RaftNodeOptions node = new()
        {
            Directory = Directory.Length > 0 ? Directory : throw Missing(nameof(Directory)),
            Address = Address.Length > 0 ? Address : throw Missing(nameof(Address)),
            Members = Members.Length > 0 ? Members : throw Missing(nameof(Members)),
            ClusterName = ClusterName ?? "",
            Role = Role,
            PreferredLeader = string.IsNullOrEmpty(PreferredLeader) ? null : PreferredLeader,
            ReplaceSlowLeader = ReplaceSlowLeader,
            RemoveDeadAfter = RemoveDeadAfter,
            AllowDowngrade = AllowDowngrade,
            ApplicationVersion = ApplicationVersion,
            Listen = Listen is null ? null : Endpoint(Listen),
            SkippedEntries = SkippedEntries,
            TrustedNetwork = TrustedNetwork,
            LoggerFactory = loggers,
        };
        node = node with
        {
            Timeout = CheckedDuration(Timeout, nameof(Timeout)) ?? node.Timeout,
            ScrubInterval = ScrubInterval ?? node.ScrubInterval,
            DigestInterval = DigestInterval ?? node.DigestInterval,
            Raft = node.Raft with
            {
                ElectionTimeout =
                    CheckedDuration(ElectionTimeout, nameof(ElectionTimeout)) ?? node.Raft.ElectionTimeout,
            },
        };
        if (CheckedDuration(HeartbeatInterval, nameof(HeartbeatInterval)) is { } heartbeat)
            node = node with { Raft = node.Raft with { HeartbeatInterval = heartbeat } };

        if (SnapshotInterval is { } interval)
            node = node with { SnapshotInterval = interval };

        if ((CertificateFile ?? KeyFile ?? AuthoritiesFile) is not null)
            node = WithTls(node);

        node = _changes.Aggregate(node, (settings, change) => change(settings));
        node.Validate();
        return node;
    }

    private RaftNodeOptions WithTls(RaftNodeOptions node)
    {
        string certificateFile = CertificateFile ?? throw Missing(nameof(CertificateFile));
        string keyFile = KeyFile ?? throw Missing(nameof(KeyFile));
        string authoritiesFile = AuthoritiesFile ?? throw Missing(nameof(AuthoritiesFile));
        X509Certificate2Collection authorities = [];
        authorities.ImportFromPemFile(authoritiesFile);
        if (authorities.Count == 0)
            throw Invalid(nameof(AuthoritiesFile), $"there is no PEM certificate in '{authoritiesFile}'");

        RenewableCertificate files = new(certificateFile, keyFile, passphrase: "", authorities);
        return node with
        {
            Certificate = files.Current.TargetCertificate,
            CertificateChain = [.. TlsHandshake.IntermediatesOf(files.Current)],
            CertificateFiles = files,
            Authorities = authorities,
        };
    }

    private static IPEndPoint Endpoint(string text) =>
        IPEndPoint.TryParse(text, out IPEndPoint? endpoint) && endpoint.Port > 0 ? endpoint
            : throw Invalid(nameof(Listen), $"'{text}' is not a network address and port, such as 0.0.0.0:7000");

    /// <summary>
    /// Rejects a duration of a day or more, which is certainly a mistake: configuration binding parses "10" as ten
    /// days.
    /// </summary>
    private static TimeSpan? CheckedDuration(TimeSpan? time, string option) =>
        time is null || time < TimeSpan.FromDays(1) ? time
        : throw Invalid(option, $"{time} is a day or more; ten seconds are 00:00:10");

    private static ArgumentException Missing(string option) => Invalid(option, "it is not set");

    private static ArgumentException Invalid(string option, string reason) =>
        new($"{option} of the Raft node: {reason}.");
}
