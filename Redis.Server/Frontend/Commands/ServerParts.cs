namespace Redis.Server.Frontend;

/// <summary>The per-node objects behind INFO.</summary>
internal static class ServerParts
{
    extension(ClientServices services)
    {
        public ServerInfo Info => services.Parts.Get(static own => new ServerInfo(own));

        public ServerSampler Sampler => services.Parts.Get(
            static own => new ServerSampler(own.Clients, own.Meter, () => own.UsedMemory));
    }
}
