using Redis.Server.Modules.Sentinel;

namespace Redis.Server.Frontend;

/// <summary>What commands about the node keep for it.</summary>
internal static class ServerParts
{
    extension(ClientServices services)
    {
        public ServerInfo Info => services.Parts.Get(static own => new ServerInfo(own));

        public ServerSampler Sampler => services.Parts.Get(
            static own => new ServerSampler(own.Clients, own.Meter, () => own.UsedMemory));

        /// <summary>The cluster as a Redis Sentinel describes it.</summary>
        public SentinelView Sentinel => services.Parts.Get(
            static own => new SentinelView(
                own.Host.Consensus, own.Host.Mesh, own.Host.Self, own.Options, own.Channels, own.SentinelChannels));
    }
}
