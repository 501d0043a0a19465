using System.Security.Cryptography;
using System.Text;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// A summary of a node's locally configured authentication. Nodes compare these summaries to detect mismatched
/// configurations without revealing passwords.
/// </summary>
/// <param name="RequiresPassword">Whether clients must authenticate.</param>
/// <param name="Digest">SHA-256 of the node's local users and their password hashes.</param>
internal sealed record AuthConfigSummary(bool RequiresPassword, string Digest)
{
    private const string Yes = "password";
    private const string No = "nopass";

    /// <summary>The summary as it is sent to a peer; see <see cref="Parse"/>.</summary>
    public IReadOnlyList<string> Words => [RequiresPassword ? Yes : No, Digest];

    /// <param name="users">The users of this node.</param>
    /// <param name="raftOptions">
    /// Supplies raft.cluster-user. Only peers log in as that user, so the digest omits it.
    /// </param>
    /// <param name="clusterId">Salts the digest.</param>
    /// <param name="requirePass">
    /// The hash of a password, or null. If given, the summary is computed as if requirepass were set to that password.
    /// </param>
    public static AuthConfigSummary Compute(UserDirectory users, RaftSection raftOptions, string clusterId,
        string? requirePass = null)
    {
        StringBuilder text = new(clusterId);
        foreach (AclUser user in users.AsConfigured)
        {
            // Passwords from the Raft log are equal on all nodes, so only configured ones are hashed.
            bool isReplicated = users.HasReplicatedPasswords(user.Name);
            if (!isReplicated && !IsOnlyForNodes(user, raftOptions))
            {
                AclRights rights = user.Rights;
                if (requirePass is not null && user.Name == UserDirectory.DefaultName)
                {
                    rights = rights.Copy();
                    rights.NeedsNoPassword = false;
                    rights.Passwords.Add(requirePass);
                }

                text.Append('\n').AppendJoin(
                    ' ', [user.Name, .. AclText.Flags(rights), .. rights.Passwords.Order(StringComparer.Ordinal)]);
            }
        }

        return new AuthConfigSummary(!users.AllowsAnonymous || requirePass is not null, Hash(text));
    }

    /// <summary>
    /// The digest of the configured users' permissions, whatever the order of their rules. It depends on the command
    /// table, so only nodes of one release can compare it.
    /// </summary>
    public static string DigestOfPermissions(UserDirectory users, RaftSection raftOptions)
    {
        StringBuilder text = new();
        foreach (AclUser user in users.AsConfigured)
        {
            if (!users.IsReplicated(user.Name) && !IsOnlyForNodes(user, raftOptions))
                text.Append(user.Name).Append(Sorted(user.Rights.Selectors.Select(Describe)));
        }

        return Hash(text);

        string Describe(AclSelector selector) => Sorted([.. AclText.Keys(selector).Split(' '),
            .. AclText.Channels(selector).Split(' '), .. CommandRules.Canonicalize(selector.Commands, users.Table)]);

        static string Sorted(IEnumerable<string> words) => $"({string.Join(' ', words.Order(StringComparer.Ordinal))})";
    }

    /// <summary>Parses a peer's reply. It has no summary if the peer does not know this node.</summary>
    public static AuthConfigSummary? Parse(IReadOnlyList<string> words) =>
        words is [Yes or No, var digest, ..] ? new AuthConfigSummary(words[0] == Yes, digest) : null;

    private static bool IsOnlyForNodes(AclUser user, RaftSection raftOptions) =>
        user.Name == AclText.FromOption(raftOptions.ClusterUser) && user.Name != UserDirectory.DefaultName;

    private static string Hash(StringBuilder text) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text.ToString())));
}
