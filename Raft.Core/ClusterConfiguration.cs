using System.Buffers.Binary;
using System.Text;

namespace Raft.Core;

/// <summary>One member of the cluster.</summary>
/// <param name="Id">Node id, 1 to 2^31-1; never reused after the member is removed.</param>
/// <param name="IsVoter">Whether the member votes and counts towards the commit quorum.</param>
/// <param name="Address">The member's address; only the transport interprets it.</param>
/// <param name="StoreId">
/// The id of the member's disk (<see cref="RaftRestart.StoreId"/>) when it was promoted to voter; 0 until then. A voter
/// whose disk was wiped has a different store id. It neither votes nor counts towards a quorum until it is removed and
/// added under a new node id.
/// </param>
public sealed record Member(int Id, bool IsVoter, string Address, long StoreId = 0)
{
    /// <summary>
    /// The intended role. Even with the role Voter, <see cref="IsVoter"/> is false until the member has caught up.
    /// </summary>
    public MemberRole Role { get; init; } = MemberRole.Voter;

    /// <summary>
    /// Which of the two quorums of a joint configuration the member counts in. Outside a joint configuration it is
    /// <see cref="MemberVote.Always"/>.
    /// </summary>
    public MemberVote Vote { get; init; }

    /// <summary>Whether the member is a voter that stores the data, and so can become leader.</summary>
    internal bool IsFullVoter => IsVoter && Role != MemberRole.Witness;
}

/// <summary>Which quorums of a joint configuration a voter counts in (thesis, section 4.3).</summary>
public enum MemberVote
{
    /// <summary>The voter counts in both the old and the new configuration.</summary>
    Always,

    /// <summary>The voter counts only in the new configuration: it is being promoted.</summary>
    Incoming,

    /// <summary>The voter counts only in the old configuration: it is being removed.</summary>
    Outgoing,
}

/// <summary>
/// The intended role of a member. It is stored in the configuration, so it survives a change of leader.
/// </summary>
public enum MemberRole
{
    /// <summary>The member is promoted to voter as soon as it has caught up.</summary>
    Voter,

    /// <summary>
    /// The member receives and applies all entries but never votes: a read replica, or a remote copy that does not
    /// delay commits.
    /// </summary>
    Learner,

    /// <summary>
    /// The member votes and counts towards quorums, but receives neither entry payloads nor snapshot data. It never
    /// leads, serves no reads, and cannot change its role.
    /// </summary>
    Witness,
}

/// <summary>
/// The members of the cluster and every node id ever used. Immutable; the payload of a configuration entry.
/// </summary>
public sealed class ClusterConfiguration
{
    private const byte FormatVersion = 1;

    /// <summary>
    /// A separate version, so that a release without joint consensus refuses a joint configuration instead of treating
    /// it as a single quorum.
    /// </summary>
    private const byte JointFormatVersion = 2;

    /// <summary>Id, voter flag, store id and address length.</summary>
    private const int MinimumMemberSize = 4 + 1 + 8 + 4;

    /// <summary>Id, then one byte with the role in its low four bits and the vote in its high four.</summary>
    private const int RoleSize = 4 + 1;
    private const int RoleMask = 0x0F;
    private const int VoteShift = 4;

    // Offsets within a member, counted from its voter flag.
    private const int AddressLengthAt = 1 + 8;
    private const int AddressAt = AddressLengthAt + 4;

    private readonly Member[] _members;
    private readonly int[] _usedIds;

    private ClusterConfiguration(Member[] members, int[] usedIds)
    {
        _members = members;
        _usedIds = usedIds;
        IsJoint = members.Any(member => member.Vote != MemberVote.Always);
    }

    /// <summary>The configuration without members, which a server has before it joins a cluster.</summary>
    public static ClusterConfiguration Empty { get; } = new([], []);

    /// <summary>
    /// Whether this is a joint configuration, in which elections and commits need a majority of both the old and the
    /// new voters.
    /// </summary>
    public bool IsJoint { get; }

    /// <summary>The members, ordered by id.</summary>
    public IReadOnlyList<Member> Members => _members;

    /// <summary>Every id that is or was a member, ascending.</summary>
    public IReadOnlyList<int> UsedIds => _usedIds;

    /// <summary>The member with this id, or null.</summary>
    public Member? Find(int id)
    {
        foreach (Member member in _members)
        {
            if (member.Id == id)
                return member;
        }

        return null;
    }

    /// <summary>Returns a copy with the member added, or replaced if its id is already present.</summary>
    public ClusterConfiguration With(Member member) => new(
        [.. _members.Where(m => m.Id != member.Id).Append(member).OrderBy(m => m.Id)],
        [.. _usedIds.Append(member.Id).Distinct().Order()]);

    /// <summary>Returns a copy without the member. Its id stays in <see cref="UsedIds"/>.</summary>
    public ClusterConfiguration Without(int id) => new([.. _members.Where(m => m.Id != id)], _usedIds);

    /// <summary>Encodes the configuration as the payload of a configuration entry.</summary>
    public byte[] Encode()
    {
        // Layout: format version (1 byte), used ids, members, roles. Each list starts with a 4-byte count. A member is
        // its id (4 bytes), voter flag (1), store id (8), address length (4) and address.
        int length = 1 + 4 + 4 + (4 * _usedIds.Length) +
            _members.Sum(m => MinimumMemberSize + Encoding.UTF8.GetByteCount(m.Address));
        Member[] withRoles = [.. _members.Where(m => m.Role != MemberRole.Voter || m.Vote != MemberVote.Always)];
        if (withRoles.Length > 0)
            length += 4 + (withRoles.Length * RoleSize);
        byte[] bytes = new byte[length];
        bytes[0] = IsJoint ? JointFormatVersion : FormatVersion;
        Span<byte> rest = bytes.AsSpan(1);
        rest = WriteInt(rest, _usedIds.Length);
        foreach (int id in _usedIds)
            rest = WriteInt(rest, id);

        rest = WriteInt(rest, _members.Length);
        foreach (Member member in _members)
        {
            rest = WriteInt(rest, member.Id);
            rest[0] = member.IsVoter ? (byte)1 : (byte)0;
            BinaryPrimitives.WriteInt64LittleEndian(rest[1..], member.StoreId);
            int count = Encoding.UTF8.GetBytes(member.Address, rest[AddressAt..]);
            WriteInt(rest[AddressLengthAt..], count);
            rest = rest[(AddressAt + count)..];
        }

        // Roles are an optional trailer, which older releases ignore. It is omitted if all members have the default.
        if (withRoles.Length > 0)
            rest = WriteInt(rest, withRoles.Length);

        foreach (Member member in withRoles)
        {
            rest = WriteInt(rest, member.Id);
            rest[0] = (byte)((int)member.Role | ((int)member.Vote << VoteShift));
            rest = rest[1..];
        }

        return bytes;
    }

    /// <summary>Reads what <see cref="Encode"/> wrote.</summary>
    /// <exception cref="FormatException">The bytes are not a configuration of a known format.</exception>
    public static ClusterConfiguration Decode(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length == 0 || bytes[0] is not (FormatVersion or JointFormatVersion))
            throw new FormatException("Not a cluster configuration, or one of a newer format.");

        bytes = bytes[1..];
        int[] usedIds = new int[ReadCount(ref bytes, 4)];
        for (int i = 0; i < usedIds.Length; i++)
            usedIds[i] = ReadInt(ref bytes);

        Member[] members = new Member[ReadCount(ref bytes, MinimumMemberSize)];
        for (int i = 0; i < members.Length; i++)
        {
            int id = ReadInt(ref bytes);
            bool isVoter = Take(ref bytes, 1)[0] != 0;
            long storeId = BinaryPrimitives.ReadInt64LittleEndian(Take(ref bytes, 8));
            string address = Encoding.UTF8.GetString(Take(ref bytes, ReadInt(ref bytes)));
            members[i] = new Member(id, isVoter, address, storeId);
        }

        // The optional trailer of roles.
        for (int left = bytes.IsEmpty ? 0 : ReadCount(ref bytes, RoleSize); left > 0; left--)
        {
            int id = ReadInt(ref bytes);
            int index = Array.FindIndex(members, member => member.Id == id);
            int packed = Take(ref bytes, 1)[0];
            MemberRole role = (MemberRole)(packed & RoleMask);
            MemberVote vote = (MemberVote)(packed >> VoteShift);
            if (index < 0 || !Enum.IsDefined(role) || !Enum.IsDefined(vote))
                throw new FormatException("The cluster configuration contains an unknown role.");

            members[index] = members[index] with { Role = role, Vote = vote };
        }

        return new ClusterConfiguration(members, usedIds);
    }

    private static Span<byte> WriteInt(Span<byte> bytes, int value)
    {
        BinaryPrimitives.WriteInt32LittleEndian(bytes, value);
        return bytes[4..];
    }

    private static int ReadCount(ref ReadOnlySpan<byte> bytes, int minimumSize)
    {
        int count = ReadInt(ref bytes);
        return count >= 0 && count <= bytes.Length / minimumSize
            ? count
            : throw new FormatException("The cluster configuration contains an invalid count.");
    }

    private static int ReadInt(ref ReadOnlySpan<byte> bytes) =>
        BinaryPrimitives.ReadInt32LittleEndian(Take(ref bytes, 4));

    private static ReadOnlySpan<byte> Take(ref ReadOnlySpan<byte> bytes, int count)
    {
        if (count < 0 || bytes.Length < count)
            throw new FormatException("The cluster configuration is truncated.");

        ReadOnlySpan<byte> taken = bytes[..count];
        bytes = bytes[count..];
        return taken;
    }
}
