using System.Net;
using Raft.Core;

namespace Redis.Server.Frontend.Cluster;

/// <summary>The members' addresses for Redis Sentinels, which by default accept no host names. Thread-safe.</summary>
internal static class MemberAddresses
{
    extension(IGroupView group)
    {
        /// <summary>A member's host:port, with the IP address at which this node has reached it, if it has.</summary>
        public string NumericAddressOf(Member member)
        {
            (string host, int port) = HostPort.Parse(member.Address);
            if (IPAddress.TryParse(host, out _) || group.LinkTo(member.Id)?.Remote is not IPEndPoint remote)
                return member.Address;

            IPAddress ip = remote.Address.IsIPv4MappedToIPv6 ? remote.Address.MapToIPv4() : remote.Address;
            return new IPEndPoint(ip, port).ToString();
        }

        /// <summary>Whether a host:port is that of a member, in either form.</summary>
        public bool IsAddressOf(Member member, string address) =>
            HostPort.AreSame(member.Address, address) || HostPort.AreSame(group.NumericAddressOf(member), address);
    }
}
