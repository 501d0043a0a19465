using System.Globalization;

namespace Raft.Storage.Links;

/// <summary>
/// Lists the addresses to try when connecting to another member. The Raft configuration has each member's last known
/// address, but a machine or container may restart with a different one.
/// </summary>
/// <param name="members">The members, including this node.</param>
/// <param name="self">This node's id.</param>
/// <param name="ownAddress">This node's current address; empty if it is unknown.</param>
internal sealed class PeerAddressBook(IReadOnlyList<Raft.Core.Member> members, int self, string ownAddress)
{
    public static PeerAddressBook Empty { get; } = new([], 0, "");

    /// <summary>This node's current address, if it is known.</summary>
    public string? OwnAddress => ownAddress.Length > 0 ? ownAddress : null;

    public IEnumerable<Raft.Core.Member> Others => members.Where(member => member.Id != self);

    /// <summary>
    /// The address that the configuration lists for this node, if the node now has a different address; otherwise null.
    /// </summary>
    public string? FormerOwnAddress
    {
        get
        {
            string? before = members.FirstOrDefault(member => member.Id == self)?.Address;
            return before is null || OwnAddress is null || HostPort.AreSame(before, ownAddress) ? null : before;
        }
    }

    /// <summary>A member's likely addresses, in the order in which to try them.</summary>
    /// <param name="member">Another member.</param>
    /// <param name="announced">
    /// The address that the member gave when it connected to this node; null if it has no such connection.
    /// </param>
    public IReadOnlyList<string> LikelyAddressesOf(Raft.Core.Member member, string? announced) =>
    [
        .. Distinct([announced, AddressOnOwnHost(member), member.Address])
            .Where(address => !HostPort.AreSame(address, ownAddress)) // no peer can be at this node's own address
            .DefaultIfEmpty(member.Address),
    ];

    /// <summary>
    /// All known addresses except those of this node and of connected members. They are worth trying for an unreachable
    /// member, because members may have swapped addresses.
    /// </summary>
    /// <param name="seeds">Addresses from the operator.</param>
    /// <param name="taken">The addresses of connected members.</param>
    public IReadOnlyList<string> FallbackAddresses(IEnumerable<string> seeds, IEnumerable<string> taken) =>
        Distinct([.. seeds, .. members.Select(member => member.Address)])
            .Where(address => !taken.Append(ownAddress).Any(other => HostPort.AreSame(address, other)))
            .ToArray();

    /// <summary>
    /// Guesses a member's new address after this machine's IP address has changed. A member that was on the same
    /// machine has moved too, so the guess is the new host with the member's old port. Returns null for other members,
    /// or if the host has not changed.
    /// </summary>
    private string? AddressOnOwnHost(Raft.Core.Member member)
    {
        if (FormerOwnAddress is not { } former)
            return null;

        (string before, _) = HostPort.Parse(former);
        (string now, _) = HostPort.Parse(ownAddress);
        (string host, int port) = HostPort.Parse(member.Address);
        return host == before && now != before ? string.Create(CultureInfo.InvariantCulture, $"{now}:{port}") : null;
    }

    private static string[] Distinct(IEnumerable<string?> addresses) =>
        [.. addresses.OfType<string>().Select(HostPort.WithoutBrackets).Distinct(StringComparer.OrdinalIgnoreCase)];
}
