namespace Redis.Server.Frontend;

/// <summary>The per-node objects behind INFO.</summary>
internal static class ServerParts
{
    extension(ClientServices services)
    {
        public ServerInfo Info => services.Parts.Get(static ownerServices => new ServerInfo(ownerServices));

        public ServerSampler Sampler => services.Parts.Get(
            static ownerServices =>
                new ServerSampler(ownerServices.Clients, ownerServices.Meter, () => ownerServices.UsedMemory));
    }
}
